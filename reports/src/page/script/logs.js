// The replicas' logs side by side at one moment: who wrote what, what is committed, where they part, and what is lost.

/** The width of a cell, which stands for one offset, or for as many as it takes. */
const CELL = 29;
/** A replica that is further behind is named, not drawn to its end. */
const BEHIND_MAX = 400;
/** How far a consumer or the log's start may be behind to be drawn, while the replicas are close together. */
const UNREAD_MAX = 4000;

/** @typedef {{from: number, unit: number, cells: number}} Cells */

class Logs {
  /** @param {Run} run @param {number} place @param {Moment} moment */
  constructor(run, place, moment) {
    this.run = run;
    this.place = place;
    this.moment = moment;
    this.partition = run.partitions[place];
    this.player = new Player(this.partition.log);
    this.hasLetters = Object.keys(this.partition.letters).length > 0;
    this.hasNumbers = Object.values(this.partition.letters).some((name) => name.startsWith("#"));
  }

  /** A table, and the same in words. Without a `step`, consumers have no lanes of their own. @param {number} width @param {Step | undefined} step */
  draw(width, step) {
    const { time } = this.moment;
    const { name, states } = this.partition;
    const replicas = this.player.at(time);
    if (replicas.length === 0) return { table: "", words: `${name} has no replica yet.` };
    const state = states.findLast(({ from }) => from <= time);
    const leader = replicas.find((replica) => replica.node === state?.leader && lifeAt(this.run, replica.node, time).state !== "down") ?? null;
    const [cells, consumers] = [Math.max(6, Math.floor((width - LEFT) / (step && this.hasNumbers ? 1.6 * CELL : CELL))), this.consumers()];
    const isLettered = step && (this.hasLetters || name === "metadata");
    const shown = isLettered ? this.near(replicas, step, cells) : { ...range(replicas, leader, consumers, cells), cells };
    const head = make("tr", {}, make("th", { scope: "col" }, "offset"), ...this.offsets(shown));
    const body = replicas.map((replica) => this.replica(replica, leader, state, shown));
    if (!step && consumers.length > 0) body.push(this.reading(consumers, shown));
    const members = state?.in_sync.map((node) => this.run.nodes[node]).join(", ") || "none";
    const caption = make("caption", {}, make("b", {}, name), ` · ${name === "metadata" ? "voters" : "in sync"}: ${members}`);
    const table = make("table", { class: "logs", "data-partition": this.place }, caption, make("thead", {}, head), make("tbody", {}, ...body));
    return { table, words: this.telling(replicas, leader, state, consumers) + (shown.unit > 1 ? ` Each cell is ${shown.unit} records.` : "") };
  }

  /** The end of the logs, unless the step is about earlier records. @param {Replica[]} replicas @param {Step} step @param {number} cells */
  near(replicas, step, cells) {
    const { anomaly } = this.run.stage;
    const about = anomaly?.time === step.time ? anomaly : step;
    const offsets = about.partition === this.place ? about.records.map(([, offset]) => offset).filter((offset) => offset >= 0) : [];
    const end = Math.max(...replicas.map((replica) => replica.end));
    return { from: Math.max(0, Math.min(end + 1 - cells, (offsets.at(about.kind === "skipped" ? -3 : 0) ?? end) - 1)), unit: 1, cells };
  }

  /** The next offset of each consumer. */
  consumers() {
    /** @type {number[]} */
    const found = [];
    for (const positions of this.partition.read) {
      let [at, next] = [0, -1];
      for (let place = 0; place < positions.length && at + positions[place] <= this.moment.time; place += 2) {
        at += positions[place];
        next = positions[place + 1];
      }
      if (next >= 0) found.push(next);
    }
    return found.sort((one, other) => one - other);
  }

  /** A row with the places of consumers. @param {number[]} consumers @param {Cells} shown */
  reading(consumers, { from, unit, cells }) {
    const row = make("tr", { class: "reading" }, make("th", { scope: "row" }, consumers.length === 1 ? "consumer" : "consumers"));
    for (let cell = 0; cell < cells; cell++) {
      const here = consumers.filter((next) => from + cell * unit <= next && next < from + (cell + 1) * unit);
      row.append(make("td", here.length > 0 ? { title: `next offset: ${here.join(", ")}` } : {}, here.length > 0 ? "▴" : ""));
    }
    return row;
  }

  /** @param {Cells} shown */
  offsets({ from, unit, cells }) {
    const span = from + cells * unit < 1000 ? 1 : 4;
    const head = (/** @type {number} */ cell) => make("th", { colspan: Math.min(span, cells - cell), class: "offset", scope: "col" }, String(from + cell * unit));
    return Array.from({ length: Math.ceil(cells / span) }, (_, place) => head(place * span));
  }

  /** @param {Replica} replica @param {Replica | null} leader @param {State | undefined} state @param {Cells} shown */
  replica(replica, leader, state, { from, unit, cells }) {
    const life = lifeAt(this.run, replica.node, this.moment.time);
    const outside = this.partition.name === "metadata" ? "observer" : "out of sync";
    const hasRestarted = this.run.lives[replica.node]?.some(({ state, from }) => state === "down" && replica.since < from && from <= this.moment.time);
    const leading = hasRestarted ? "restarted" : replica === leader ? "leader" : "stale leader";
    const standing = replica.role === "leads" ? leading : replica === leader ? "not leading yet" : state?.in_sync.includes(replica.node) ? "follower" : outside;
    const role = make("small", {}, life.state === "up" ? standing : life.label);
    const own = make("small", { title: "its own leader epoch and high watermark" }, `epoch ${replica.epoch < 0 ? "?" : replica.epoch}, hw ${replica.high}`);
    const row = make("tr", { class: life.state, "data-node": replica.node }, make("th", { scope: "row" }, nodeName(this.run, replica.node), role, own));
    for (let cell = 0; cell < cells; cell++) row.append(this.cell(replica, leader, from + cell * unit, unit));
    return row;
  }

  /** @param {Replica} replica @param {Replica | null} leader @param {number} offset @param {number} unit */
  cell(replica, leader, offset, unit) {
    const [batch, committed] = [batchAt(replica, offset), replica.high];
    const border = offset - unit < committed && committed <= offset ? " high" : "";
    if (offset < replica.start || (unit === 1 && batch && replica.compacted.has(offset))) {
      const key = this.run.stage.keys[this.partition.letters[`${offset} ${batch?.epoch} ${batch?.variant}`]]?.replace("key-", "k");
      return make("td", { class: `deleted${border}`, title: batch ? "compacted" : "deleted" }, key ? make("small", {}, key) : "");
    }
    if (!batch) return make("td", { class: `none${border}` });
    const writer = this.partition.states.find((state) => state.epoch === batch.epoch && state.leader !== null)?.leader;
    const theirs = leader && leader !== replica && leader.start <= offset ? batchAt(leader, offset) : batch;
    const differs = !theirs || theirs.epoch !== batch.epoch || theirs.variant !== batch.variant;
    const letter = (unit === 1 && this.partition.letters[`${offset} ${batch.epoch} ${batch.variant}`]) || "";
    const { anomaly } = this.run.stage;
    const isNamedLost = differs && anomaly?.kind === "lost" && anomaly.records.some(([name]) => name === letter);
    const isLost = isNamedLost || this.partition.lost.some(
      ([from, to, epoch]) => epoch <= (leader?.epoch ?? -1) && from < offset + unit && offset < to && (batchAt(replica, Math.max(from, offset))?.epoch ?? epoch) < epoch,
    );
    const parts = [colour(this.run.nodes[writer ?? -1]), offset < committed ? "committed" : "written"];
    if (differs) parts.push("differs");
    if (replica.synced <= offset) parts.push("unsynced");
    const transaction = transactionOf(replica, batch);
    if (transaction === "open" || transaction === "aborted") parts.push(transaction);
    const told = batch.ends === undefined ? transaction && `in a transaction that is ${transaction}` : `${batch.ends ? "commit" : "abort"} marker`;
    const fate = isLost ? ", acknowledged and lost" : differs ? ", not in the leader's log" : "";
    const [label, decision] = (this.partition.name === "metadata" && unit === 1 && this.run.stage.decisions?.[`${batch.base} ${batch.epoch}`]) || [];
    if (label) parts.push("decides");
    const title = `offset ${offset}, written in epoch ${batch.epoch}${told ? `, ${told}` : ""}${fate}${decision ? `: ${decision}` : ""}`;
    const sign = isLost ? "✕" : differs ? "≠" : batch.ends === undefined ? "" : batch.ends ? "✓" : "–";
    const key = this.run.stage.keys[letter]?.replace("key-", "k");
    return make("td", { class: parts.join(" ") + border, title, "data-record": letter }, (label ?? letter) + sign, make("small", {}, key ?? `e${batch.epoch}`));
  }

  /** The same in some sentences. @param {Replica[]} replicas @param {Replica | null} leader @param {State | undefined} state @param {number[]} consumers */
  telling(replicas, leader, state, consumers) {
    const name = (/** @type {Replica} */ replica) => capital(this.run.nodes[replica.node] ?? "?");
    if (!leader) return `${this.partition.name} has no live leader and accepts no writes.`;
    const sentences = [
      `${name(leader)} leads ${this.partition.name} in epoch ${Math.max(leader.epoch, state?.epoch ?? 0)}. Its high watermark is ${leader.high}.`,
    ];
    if (leader.start > 0) sentences.push(`Records below ${leader.start} are deleted.`);
    const open = openSince(leader);
    if (open !== null) sentences.push(`A transaction is open from offset ${open}: read_committed consumers wait there.`);
    if (consumers.length > 0) sentences.push(behind(consumers, leader));
    for (const replica of replicas) {
      if (replica === leader) continue;
      const parted = partedAt(replica, leader);
      if (parted < replica.end) sentences.push(`${name(replica)} has ${counted(replica.end - parted, "record")}, starting at offset ${parted}, that the leader does not have.`);
      else if (replica.end < leader.end) sentences.push(`${name(replica)} is ${counted(leader.end - replica.end, "record")} behind.`);
    }
    return sentences.join(" ");
  }
}

/** How far the last consumer is behind. @param {number[]} consumers @param {Replica} leader */
function behind(consumers, leader) {
  const [next] = consumers;
  const who = consumers.length === 1 ? "The consumer" : `Of ${consumers.length} consumers the last`;
  if (next < leader.start) return `${who} is at offset ${next}, which has been deleted.`;
  if (leader.end < next) return `${who} is at offset ${next}, beyond the end of that log.`;
  const unread = leader.end - next - leader.batches.filter(({ base, ends }) => next <= base && ends !== undefined).length;
  return unread > 0 ? `${who} has ${counted(unread, "record")} still to read.` : `${who} has read everything.`;
}

/** From where on a log has what its leader's has not. @param {Replica} replica @param {Replica} leader */
function partedAt(replica, leader) {
  let parted = replica.end;
  for (let place = replica.batches.length - 1; place >= 0; place--) {
    const batch = replica.batches[place];
    const theirs = batchAt(leader, batch.base);
    // Below the leader's start nothing can be compared.
    if (batch.base < leader.start || (theirs && theirs.epoch === batch.epoch && theirs.variant === batch.variant)) break;
    parted = batch.base;
  }
  return parted;
}

/** The offsets that are worth a look: from just below where logs differ to the end of the longest. @param {Replica[]} replicas @param {Replica | null} leader @param {number[]} consumers @param {number} cells */
function range(replicas, leader, consumers, cells) {
  const last = Math.max(...replicas.map((replica) => replica.end));
  const points = replicas.flatMap((replica) => [replica.end, leader ? partedAt(replica, leader) : replica.end]);
  points.push(leader?.high ?? last);
  const near = points.filter((point) => last - point <= BEHIND_MAX);
  if (last - Math.min(...near) < cells / 2) near.push(...[...consumers, leader?.start ?? last].filter((point) => last - point <= UNREAD_MAX));
  const unit = Math.max(1, Math.ceil((last - Math.min(...near) + 8) / (cells - 2)));
  return { from: Math.max(0, Math.ceil((last + 2 - cells * unit) / unit) * unit), unit };
}
