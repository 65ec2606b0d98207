// The state of each record of a share group, at the chosen moment.

/** Records that are shown at a time, and how many of them are below the start offset unless the reader chooses. */
const QUEUE_RECORDS = 240;
const QUEUE_FINISHED = 60;

/** @param {Queue} queue @param {number} time @param {number | null} chosen The first offset to show. */
function queueAt(queue, time, chosen) {
  const changes = queue.changes.filter(([at]) => at <= time);
  const start = changes.reduce((last, [, , to, state]) => (state === "start" ? to : last), 0);
  const end = changes.reduce((most, [, , to, state]) => (state === "available" ? most : Math.max(most, to)), 0);
  const first = chosen ?? Math.max(0, Math.min(start - QUEUE_FINISHED, end - QUEUE_RECORDS));
  const length = Math.min(QUEUE_RECORDS, end - first);
  const records = Array.from({ length }, (_, place) => ({ offset: first + place, state: "available", count: 0, member: "" }));
  for (const [, from, to, state, count, member] of changes) {
    const archives = state === "start" || state === "archived";
    for (const record of records.slice(Math.max(0, from - first), Math.max(0, to - first))) {
      if (archives && record.state !== "available" && record.state !== "held") continue;
      Object.assign(record, { state: archives ? "archived" : state, count: count < 0 ? record.count : count, member });
    }
  }
  return { start, records };
}

/** @param {Queue[]} queues @param {Moment} moment @param {(time: number) => string} clock */
function showQueues(queues, moment, clock = seconds) {
  const choice = /** @type {HTMLSelectElement} */ (make("select", { "aria-label": "Share group and partition" }));
  choice.append(...queues.map(({ name }, value) => make("option", { value }, name)));
  const from = /** @type {HTMLInputElement} */ (make("input", { type: "number", min: 0, placeholder: "from offset", "aria-label": "First offset" }));
  const [summary, cells] = [make("span"), make("ol")];
  const update = () => {
    const chosen = from.value === "" ? null : Math.max(0, Math.floor(Number(from.value)));
    const { start, records } = queueAt(queues[Number(choice.value)], moment.time, chosen);
    summary.textContent = `start offset ${start} at ${clock(moment.time)}`;
    cells.replaceChildren(
      ...records.map(({ offset, state, count, member }) => {
        const title = `offset ${offset}: ${state}${member && ` by member ${member}`}, delivery count ${count}`;
        return make("li", { class: state, title }, String(offset), make("sup", {}, count > 1 ? `×${count}` : ""));
      }),
    );
  };
  moment.follow(update);
  for (const control of [choice, from]) control.addEventListener("input", update);
  const states = ["available", "held", "accepted", "rejected", "archived"].map((state) => make("li", { class: state }, state));
  const note = "×2: delivered twice. Archived: at the delivery limit, deleted, aborted, a marker, or before the group's start.";
  return make("section", { class: "queues" }, make("h2", { class: "part" }, "Share groups"), make("p", {}, choice, from, summary), cells, make("ul", {}, ...states), make("p", {}, note));
}
