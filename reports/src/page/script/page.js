// Puts the parts together, for one run or for two side by side.

/** @param {HTMLElement} home @param {Run} run @param {Moment} moment @param {Scale} scale @param {string} link */
function show(home, run, moment, scale, link) {
  const trace = new Trace(run);
  const part = (/** @type {string} */ name) => /** @type {HTMLElement} */ (home.querySelector(`.${name}`));
  const timeline = new Timeline(part("timeline"), run, trace, moment, link);
  const stage = new Stage(part("stage"), run, moment, true);
  if (run.queues) part("charts").before(showQueues(run.queues, moment));
  if (run.rates) new Charts(part("charts"), run, run.rates, moment, scale);
  new EventList(part("events"), run, trace, moment, link, stage);
  stage.choice.addEventListener("change", () => timeline.show(stage.shown[0]));
  timeline.show(stage.shown[0] ?? 0);
  stage.open();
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
  // The stage knows anomalies that are no events of the trace, such as a record that is read twice.
  const { anomaly, steps } = runs[0].stage;
  const isEvent = !anomaly || anomaly.kind !== "written_twice";
  const first = anomaly ?? steps.find(({ kind }) => kind === "elect") ?? steps.find(({ kind }) => kind === "read");
  if (!follow(location.hash, traces, moment) && !(isEvent && follow(opensAt, traces, moment))) moment.goTo(first?.time ?? runs[0].end);
}
