// Puts the parts together, for one run or for two side by side.

/** @param {HTMLElement} home @param {Run} run @param {Moment} moment @param {Scale} scale @param {string} link */
function show(home, run, moment, scale, link) {
  const trace = new Trace(run);
  const part = (/** @type {string} */ name) => /** @type {HTMLElement} */ (home.querySelector(`.${name}`));
  const choice = /** @type {HTMLSelectElement} */ (make("select", { "aria-label": "Partition" }));
  choice.append(...run.partitions.map(({ name, lost }, place) => make("option", { value: place }, lost.length > 0 ? `${name} (${lost.reduce((sum, [from, to]) => sum + to - from, 0)} lost)` : name)));
  const back = make("button", { type: "button", "aria-label": "Previous event" }, "‹");
  const on = make("button", { type: "button", "aria-label": "Next event" }, "›");
  part("controls").append(choice, back, on);
  const timeline = new Timeline(part("timeline"), run, trace, moment, link);
  const logs = new Logs(part("replicas"), run, moment);
  if (run.queues) part("charts").before(showQueues(run.queues, moment));
  if (run.rates) new Charts(part("charts"), run, run.rates, moment, scale);
  new EventList(part("events"), run, trace, moment, link);
  choice.addEventListener("change", () => {
    timeline.show(Number(choice.value));
    logs.show(Number(choice.value));
  });
  back.addEventListener("click", () => timeline.step(-1));
  on.addEventListener("click", () => timeline.step(1));
  return trace;
}

/** Follows links to events, `#e=123`; those of a second run begin with `f`. @param {string} link @param {Trace[]} traces @param {Moment} moment */
function follow(link, traces, moment) {
  const found = /^#([ef])=(\d+)$/.exec(link);
  const trace = found && traces["ef".indexOf(found[1])];
  if (!found || !trace) return false;
  const place = lastUpTo(trace.index, Number(found[2]));
  if (place < 0) return false;
  moment.choose(trace, place);
  return true;
}

{
  /** @type {Run[]} */
  const runs = JSON.parse(document.getElementById("data")?.textContent ?? "[]");
  const moment = new Moment();
  const scale = scaleOf(runs);
  const traces = [...document.querySelectorAll(".run")].map((home, place) =>
    show(/** @type {HTMLElement} */ (home), runs[place], moment, scale, "ef"[place]),
  );
  addEventListener("hashchange", () => follow(location.hash, traces, moment));
  const opensAt = document.getElementById("data")?.dataset.opensAt ?? "";
  if (!follow(location.hash, traces, moment) && !follow(opensAt, traces, moment)) moment.goTo(runs[0].end);
}
