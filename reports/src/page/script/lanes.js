// A lane for each client: the records that it has sent or read, its partitions, and its group's offsets.

const LANES_MAX = 12;
const RECORD = 31;

/** @typedef {{name: string, offset: number, kind: string, partition: number | null}} Entry */
/** @typedef {{sent: Map<string, Entry>, read: Entry[], owns: string, next: Map<number, number>}} Client */

/** What the clients have done in these steps. @param {Run} run @param {Step[]} steps @param {number} now */
function clientsAfter(run, steps, now) {
  /** @type {Map<number, Client>} */
  const clients = new Map();
  /** By group and partition. @type {Map<string, string>} */
  const committed = new Map();
  run.nodes.forEach((name, node) => {
    if (/^(producer|consumer|pipeline|worker|job|application) /.test(name)) clients.set(node, { sent: new Map(), read: [], owns: "", next: new Map() });
  });
  for (const { kind, node, partition, records, state, time } of steps) {
    const client = clients.get(node);
    if (!client) continue;
    // Partitions, positions and unanswered sends end with the process.
    const hasEnded = run.lives[node]?.some((life) => life.state === "down" && time < life.from && life.from <= now);
    if (kind === "assignment" && !hasEnded) {
      client.owns = state ?? "";
      client.next.clear();
    }
    if (kind === "offset") committed.set(`${run.stage.groups[node] ?? node} ${partition}`, state ?? "");
    for (const [name, offset] of records) {
      if (kind !== "read") client.sent.set(name, { name, offset, kind: hasEnded && kind === "send" ? "failed" : kind, partition });
      else {
        client.read.push({ name, offset, kind, partition });
        if (!hasEnded) client.next.set(partition ?? -1, offset + 1);
      }
    }
  }
  return { clients, committed };
}

/** @param {Run} run @param {number} node @param {number} time @param {string} note @param {Node[]} children */
function lane(run, node, time, note, ...children) {
  const life = lifeAt(run, node, time);
  const head = make("span", {}, nodeName(run, node), make("small", {}, life.state === "up" ? note : life.label));
  return make("div", { class: /^(broker|controller)/.test(run.nodes[node]) ? "lane server" : "lane", "data-node": node }, head, ...children);
}

/** @param {Entry} entry @param {Stage} stage */
function recordButton({ name, offset, kind }, stage) {
  const [sign, meaning] = { send: ["…", "sent"], failed: ["?", "not acknowledged"], read: [`${offset}`, `read at offset ${offset}`] }[kind] ?? [`✓${offset}`, `acknowledged at offset ${offset}`];
  const attributes = { class: `record ${kind}`, "data-record": name, title: `${meaning}; click to follow it from its send` };
  return button(make("span", {}, name, make("small", {}, sign)), () => stage.followRecord(name), attributes);
}

/** The lanes of those who write, and of those who read. @param {Stage} stage @param {number} width */
function clientLanes(stage, width) {
  const { run, steps, place, moment, shown } = stage;
  const { clients, committed } = clientsAfter(run, steps.slice(0, place + 1), moment.time);
  const marked = new Set(run.stage.anomaly?.time === moment.time ? run.stage.anomaly.records.map(([name]) => name) : []);
  const highest = steps.reduce((most, { records }) => Math.max(most, records.at(-1)?.[1] ?? 0), 0);
  const room = Math.max(3, Math.floor((width - LEFT) / Math.max(RECORD, 18 + 9 * String(highest).length)));
  const latest = (/** @type {Entry[]} */ all) => {
    const last = all.findLastIndex(({ name }) => marked.has(name));
    return all.slice(0, last < 0 ? all.length : Math.max(room, last + 2)).slice(-room).map((entry) => recordButton(entry, stage));
  };
  const involved = [...clients].filter(([node]) => steps.some((step) => step.node === node && step.kind !== "other"));
  /** @type {HTMLElement[][]} */
  const [writers, readers] = [[], []];
  for (const [node, { sent, read, owns, next }] of involved.slice(0, LANES_MAX)) {
    const [name, group] = [run.nodes[node], run.stage.groups[node]];
    if (!/^(consumer|worker)/.test(name)) writers.push(lane(run, node, moment.time, "has sent", ...latest([...sent.values()])));
    if (name.startsWith("producer")) continue;
    readers.push(lane(run, node, moment.time, "has read", ...latest(read)));
    const positions = shown.flatMap((partition) => {
      const [key, offset] = [run.partitions[partition].name, committed.get(`${group ?? node} ${partition}`)];
      const parts = [next.has(partition) && `next ${next.get(partition)}`, offset && `committed ${offset}`].filter(Boolean);
      return next.has(partition) || (offset && !owns) || owns.split(", ").includes(key) ? [`${key} ${parts.join(", ")}`] : [];
    });
    if (!name.startsWith("worker")) readers.push(make("p", { class: "position" }, [group && `group ${group}`, ...positions].filter(Boolean).join(" · ") || "\u00a0"));
  }
  if (involved.length > LANES_MAX) readers.push(make("p", { class: "position" }, `and ${counted(involved.length - LANES_MAX, "more client")}`));
  return { writers, readers };
}
