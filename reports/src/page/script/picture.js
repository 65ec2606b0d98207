// The picture of a walk: a box for each node with its records, and only the parts that the lesson has explained so far.

const TILES_MAX = 12;
/** For one hop of a record or a message. */
const HOP_MS = 650;

/** @typedef {{run: Run, place: number, time: number, parts: Set<string>}} View */

/** `id` tells whether the previous picture had it. @param {string} name @param {string} id @param {string[]} classes @param {string[]} notes */
function tile(name, id, classes, ...notes) {
  return make("li", { class: ["tile", ...classes].join(" "), "data-record": name, "data-tile": id }, make("b", {}, name), ...notes.filter(Boolean).map((note) => make("small", {}, note)));
}

/** The latest ones. @param {HTMLElement[]} all */
function tiles(all) {
  return make("ol", { class: "tiles" }, all.length > TILES_MAX ? make("li", {}, "…") : "", ...all.slice(-TILES_MAX));
}

/** Its colour and its label, if keys are shown. @param {View} view @param {string} name */
function keyOf({ run, parts }, name) {
  const key = parts.has("keys") ? run.stage.keys[name] : undefined;
  return key === undefined ? ["", ""] : [`b${((Number(/\d+/.exec(key)?.[0]) || 0) % 7) + 1}`, key.replace("key-", "k")];
}

class Picture {
  /** @param {HTMLElement} home @param {Record<string, string>} names */
  constructor(home, names) {
    this.home = home;
    this.names = names;
    /** @type {View | null} */
    this.before = null;
  }

  /** @param {Played} played @param {number} place @param {Set<string>} parts @param {boolean} isMoving */
  draw({ run, violated }, place, parts, isMoving) {
    const [{ steps, anomaly, faults, workload }, { home }] = [run.stage, this];
    const view = { run, place, time: steps[place].time, parts };
    const known = new Set([...home.querySelectorAll("[data-tile]")].map((one) => one.getAttribute("data-tile")));
    const { clients, committed } = clientsAfter(run, steps.slice(0, place + 1), view.time);
    const named = (/** @type {string} */ part, /** @type {RegExp} */ pattern) => (parts.has(part) ? run.nodes.flatMap((name, node) => (pattern.test(name) ? [node] : [])) : []);
    const columns = [
      named("producers", /^producer /).map((node) => this.producer(view, node, clients.get(node))),
      [...named("brokers", /^broker /).map((node) => this.broker(view, node)), ...named("controllers", /^controller /).map((node) => this.controller(view, node))],
      named("consumers", /^(consumer|pipeline|worker|job) /).map((node) => this.consumer(view, node, clients.get(node), committed)),
    ];
    // A fault from the first moment on describes the network, and a node that is down says so itself.
    const active = run.faults.filter(({ from, to }) => workload[0] + 1000 < from && from <= view.time && view.time < to).map(({ event }) => faults[event]);
    const cuts = active.filter((text) => !/(crash(es)?|power|paused)$/.test(text)).map((text) => make("p", { class: "faults" }, `✂ ${capital(this.renamed(text))}`));
    home.replaceChildren(make("div", { class: "boxes" }, ...columns.map((boxes, column) => make("div", { class: column === 1 ? "servers" : "clients" }, ...boxes))), ...cuts);

    const wrong = violated.length > 0 && anomaly && anomaly.time <= view.time ? anomaly.records.map(([name]) => name) : [];
    for (const one of home.querySelectorAll("[data-record]")) one.classList.toggle("wrong", wrong.includes(one.getAttribute("data-record") ?? ""));
    const message = this.message(view);
    if (isMoving && !matchMedia("(prefers-reduced-motion: reduce)").matches) this.move(view, known, message);
    this.before = view;
  }

  /** @param {string} text */
  renamed(text) {
    return text.replace(/\b[a-z]+ \d+\b/g, (name) => (Object.hasOwn(this.names, name) ? this.names[name] : name));
  }

  /** @param {number | undefined} node */
  box(node) {
    return this.home.querySelector(`.box[data-node="${node}"]`);
  }

  /** @param {View} view @param {number} node @param {string} role @param {(Node | string)[]} children */
  makeBox({ run, time }, node, role, ...children) {
    const [name, life] = [run.nodes[node], lifeAt(run, node, time)];
    const status = life.state === "up" ? role : life.state === "paused" ? "asleep" : life.label;
    const head = make("p", {}, make("b", {}, capital(this.renamed(name))), " ", make("span", {}, status));
    return make("div", { class: `box ${life.state}`, "data-node": node, "data-name": name }, head, ...children);
  }

  /** @param {View} view @param {number} node @param {Client | undefined} client */
  producer(view, node, client) {
    const sent = [...(client?.sent.values() ?? [])].map(({ name, kind, offset }) => {
      const [colour, key] = keyOf(view, name);
      const [state, sign] = !view.parts.has("acknowledgements") ? [] : kind === "acknowledged" ? ["", `✓ ${offset}`] : ["pending", kind === "send" ? "sent" : "?"];
      return tile(name, `${node} ${name}`, [colour, state ?? ""], key, sign ?? "");
    });
    return this.makeBox(view, node, this.kind(view, node), view.parts.has("records") ? tiles(sent) : "");
  }

  /** What a node with a name of its own is, once the lesson has introduced records. @param {View} view @param {number} node */
  kind({ run, parts }, node) {
    return parts.has("records") && Object.hasOwn(this.names, run.nodes[node]) ? run.nodes[node].split(" ")[0] : "";
  }

  /** @param {View} view @param {number} node @param {Client | undefined} client @param {Map<string, string>} committed */
  consumer(view, node, client, committed) {
    const { run, parts } = view;
    const read = (client?.read ?? []).map(({ name }, place) => tile(name, `${node} ${place} ${name}`, [keyOf(view, name)[0]], keyOf(view, name)[1]));
    const notes = partitionsOf(run).flatMap((partition) => {
      const [next, commit] = [client?.next.get(partition), committed.get(`${run.stage.groups[node] ?? node} ${partition}`)];
      const isUp = lifeAt(run, node, view.time).state !== "down";
      return [parts.has("positions") && isUp && next !== undefined && `next offset: ${next}`, parts.has("commits") && commit && `last commit: ${commit}`];
    });
    if (partitionsOf(run).length > 1 && client?.owns) notes.push(`reads ${client.owns}`);
    return this.makeBox(view, node, this.kind(view, node), parts.has("records") ? tiles(read) : "", ...notes.flatMap((note) => (note ? [make("p", { class: "note" }, note)] : [])));
  }

  /** @param {View} view @param {number} node */
  broker(view, node) {
    const { run, time, parts } = view;
    const all = partitionsOf(run);
    let [role, leads] = ["", false];
    const logs = all.flatMap((place) => {
      const { name, log, states } = run.partitions[place];
      const [replica, state] = [new Player(log).at(time).find((one) => one.node === node), states.findLast(({ from }) => from <= time)];
      if (!replica) return [];
      leads ||= replica.role === "leads";
      const own = state?.leader === node ? "leader" : state?.in_sync.includes(node) ? "follower" : "follower, not in sync";
      if (all.length === 1 && parts.has("roles")) role = own + (parts.has("epochs") && state?.leader === node ? ` in epoch ${state.epoch}` : "");
      const caption = all.length > 1 ? make("p", { class: "note" }, `partition ${name}`, parts.has("roles") ? `: ${own}` : "") : "";
      return parts.has("records") ? [caption, this.log(view, place, replica)] : [];
    });
    const box = this.makeBox(view, node, role, ...logs);
    box.classList.toggle("leads", leads);
    return box;
  }

  /** @param {View} view @param {number} place @param {Replica} replica */
  log(view, place, replica) {
    const { parts } = view;
    /** @param {Run} run @param {Replica} of @param {number} offset @param {string[]} classes */
    const cell = (run, of, offset, ...classes) => {
      const batch = batchAt(of, offset);
      const name = run.partitions[place].letters[`${offset} ${batch?.epoch} ${batch?.variant}`] ?? "·";
      const [colour, key] = parts.has("epochs") ? [`b${((batch?.epoch ?? 0) % 7) + 1}`, `e${batch?.epoch}`] : keyOf(view, name);
      const one = tile(name, `${of.node} ${place} ${offset} ${name}`, [colour, ...classes], key);
      if (parts.has("offsets")) one.append(make("i", {}, String(offset)));
      return one;
    };
    const offsets = (/** @type {number} */ from, /** @type {number} */ to) => Array.from({ length: Math.max(0, to - from) }, (_, step) => from + step);
    const cells = offsets(Math.max(replica.start, replica.end - TILES_MAX - 1), replica.end).map((offset) => {
      const classes = parts.has("watermarks") ? [offset < replica.high ? "" : "pending", offset + 1 === replica.high ? "last-committed" : ""] : [];
      return cell(view.run, replica, offset, ...classes);
    });
    // What has been truncated since the previous step stays visible for this one.
    const { before } = this;
    const earlier = before?.run === view.run && before.time < view.time && new Player(view.run.partitions[place].log).at(before.time).find(({ node }) => node === replica.node);
    if (earlier) cells.push(...offsets(replica.end, earlier.end).map((offset) => cell(view.run, earlier, offset, "removed")));
    return tiles(cells);
  }

  /** @param {View} view @param {number} node */
  controller(view, node) {
    const metadata = view.run.partitions.find(({ name }) => name === "metadata");
    const replica = view.parts.has("decisions") && metadata && new Player(metadata.log).at(view.time).find((one) => one.node === node);
    if (!replica) return this.makeBox(view, node, "");
    const decisions = replica.batches.flatMap(({ base, epoch }) => {
      const [label, text] = view.run.stage.decisions?.[`${base} ${epoch}`] ?? ["ISR"];
      return label === "ISR" ? [] : [tile(text ?? "", `${node} ${base} ${epoch}`, ["decision"])];
    });
    const box = this.makeBox(view, node, replica.role === "leads" ? "active" : "voter", tiles(decisions));
    box.classList.toggle("leads", replica.role === "leads");
    return box;
  }

  /** If the step is a message, its label at the receiver. @param {View} view */
  message({ run, place }) {
    const { to, text, node } = run.stage.steps[place];
    const label = make("p", { class: "letter" }, `✉ ${capital(this.renamed(run.nodes[node] ?? ""))}: “${text}”`, to?.[1] === null ? " (lost)" : "");
    if (to) this.box(to[0])?.append(label);
    return label.isConnected ? label : null;
  }

  /** Each new record comes from the node that had it first: the producer, then the leader. @param {View} view @param {Set<string | null>} known @param {HTMLElement | null} message */
  move({ run, place }, known, message) {
    const fresh = [...this.home.querySelectorAll("[data-tile]")].filter((one) => !known.has(one.getAttribute("data-tile")));
    const hop = (/** @type {Element} */ one) => (one.closest('[data-name^="producer"]') ? 0 : one.closest(".leads") ? 1 : one.closest(".servers") ? 2 : 3);
    const hops = [...new Set(fresh.map(hop))].sort();
    for (const one of fresh) {
      const twins = [...this.home.querySelectorAll(`[data-record="${CSS.escape(one.getAttribute("data-record") ?? "")}"]`)];
      const source = twins.filter((twin) => hop(twin) < Math.min(2, hop(one))).sort((first, second) => hop(second) - hop(first))[0];
      fly(one, source, hops.indexOf(hop(one)) * HOP_MS, HOP_MS);
    }
    if (message) fly(message, this.box(run.stage.steps[place].node), hops.length * HOP_MS, HOP_MS);
  }
}

/** The partitions of the scenario's topics. @param {Run} run */
function partitionsOf({ partitions }) {
  const own = partitions.flatMap(({ name }, place) => (name === "metadata" || name.startsWith("__") ? [] : [place]));
  return own.sort((one, other) => partitions[one].name.localeCompare(partitions[other].name));
}
