// Messages: those in flight move between the rows of the stage, and the latest ones form a sequence diagram.

const FLYING_MAX = 4;
const SEQUENCE_MAX = 8;
const LABEL_HEIGHT = 21;

/** One that never arrives is shown only when it is sent. @param {Stage} stage */
function inFlight({ steps, place, moment }) {
  return steps.slice(0, place + 1).filter(({ to }, at) => to && (at === place || moment.time < (to[1] ?? 0))).slice(-FLYING_MAX);
}

/** Call it when the rows are in the document. @param {Stage} stage */
function drawFlight(stage) {
  const { scene, run, steps, times, place } = stage;
  const [layer, origin] = [make("div", { class: "flight" }), scene.getBoundingClientRect().top];
  const isMoving = !matchMedia("(prefers-reduced-motion: reduce)").matches;
  /** @type {Map<Step, number>} */
  const heights = new Map();
  inFlight(stage).forEach((message, column) => {
    const [receiver, received] = message.to ?? [0, null];
    const [from, to] = [message.node, receiver].map((node) => {
      const box = stage.row(node, message.partition)?.getBoundingClientRect();
      return box && box.top + box.height / 2 - origin;
    });
    if (from === undefined || to === undefined) return;
    // It advances by steps and not by time, as the stage does.
    const [first, left] = [steps.indexOf(message), 7 + column * (innerWidth < 640 ? 6 : 11)];
    const last = Math.max(place, lastUpTo(times, (received ?? 0) - 1));
    let top = from + ((to - from) * (place - first + 1)) / (last - first + 2) - LABEL_HEIGHT / 2;
    while ([...heights.values()].some((other) => Math.abs(other - top) < LABEL_HEIGHT)) top += LABEL_HEIGHT / 3;
    heights.set(message, top);
    const title = `${run.nodes[message.node]} to ${run.nodes[receiver]}: ${message.text}`;
    const content = make("b", {}, received === null ? "✕" : "✉", make("span", {}, ` ${message.text}`));
    const label = button(content, () => stage.go(first), { title, "aria-label": title, style: `left: ${left - 5}px; top: ${top}px` });
    const style = `left: ${left}px; top: ${Math.min(from, to)}px; height: ${Math.abs(to - from)}px`;
    layer.append(make("i", { class: `${message.kind} ${to < from ? "up" : ""}`, style }), label);
    if (isMoving) label.animate([{ top: `${stage.heights.get(message) ?? from - LABEL_HEIGHT / 2}px` }, {}], stage.pause() * 0.8);
  });
  stage.heights = heights;
  scene.append(layer);
}

/** The records of an append or a read come from the row of the node that has sent them. @param {Stage} stage */
function moveRecords(stage) {
  const { kind, node, partition, records } = stage.steps[stage.place];
  if (!["append", "read"].includes(kind) || matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  const sender = stage.steps.slice(0, stage.place).findLast((step) => step.to?.[0] === node && step.partition === partition)?.node ?? -1;
  for (const [name] of records) {
    const [cell, source] = [node, sender].map((one) => {
      const rows = `:is([data-partition="${partition}"] tr, .lane)[data-node="${one}"]`;
      return [...stage.scene.querySelectorAll(`${rows} [data-record="${CSS.escape(name)}"]`)].at(-1);
    });
    if (cell && source) fly(cell, source, 0, stage.pause() * 0.8);
  }
}

/** In the markup of the diagram of `trial test`. @param {Stage} stage */
function sequence({ run, steps, place, isReport }) {
  const messages = steps.slice(0, place + 1).filter(({ to }) => to).slice(-SEQUENCE_MAX);
  if (messages.length === 0) return make("p", {}, isReport && !steps.some(({ to }) => to) ? "This page has none. trial run --report records them." : "None so far.");
  const rank = (/** @type {number} */ node) => (/^producer/.test(run.nodes[node]) ? 0 : /^(broker|controller)/.test(run.nodes[node]) ? 1 : 2);
  const nodes = [...new Set(messages.flatMap(({ node, to }) => [node, to?.[0] ?? node]))].sort((one, other) => rank(one) - rank(other) || one - other);
  const arrows = messages.map((message) => {
    const [from, to] = [message.node, message.to?.[0] ?? 0].map((node) => nodes.indexOf(node));
    const attributes = { class: `message ${message.kind} ${message === steps[place] ? "own" : ""}`, style: `--from: ${Math.min(from, to)}; --to: ${Math.max(from, to)}` };
    return make("div", attributes, message.text, message.to?.[1] === null ? " (lost)" : "", make("i", { style: `transform: scaleX(${to < from ? -1 : 1})` }));
  });
  const head = make("div", { class: "columns" }, ...nodes.map((node) => make("b", {}, run.nodes[node])));
  return make("div", { class: "sequence", style: `--count: ${nodes.length}` }, head, make("div", { class: "lifelines" }, ...arrows));
}
