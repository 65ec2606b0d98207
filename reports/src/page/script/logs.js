// The replicas' logs side by side at one moment: who wrote what, what is committed, where they part, and what is lost.

/** Cells of a log; each stands for one offset, or for as many as it takes. */
const CELLS = 40;
const CELLS_NARROW = 16;
/** A replica that is further behind is named, not drawn to its end. */
const BEHIND_MAX = 400;
/** How far a consumer or the log's start may be behind to be drawn, while the replicas are close together. */
const UNREAD_MAX = 4000;

class Logs {
  /** @param {HTMLElement} home @param {Run} run @param {Moment} moment */
  constructor(home, run, moment) {
    this.run = run;
    this.moment = moment;
    this.home = home;
    this.partition = run.partitions[0];
    this.player = new Player(this.partition?.log ?? []);
    moment.follow(() => this.draw());
    new ResizeObserver(() => this.draw()).observe(home);
  }

  /** @param {number} partition */
  show(partition) {
    this.partition = this.run.partitions[partition];
    this.player = new Player(this.partition?.log ?? []);
    this.draw();
  }

  draw() {
    const { time } = this.moment;
    const replicas = this.player.at(time);
    if (replicas.length === 0) {
      this.home.replaceChildren(make("p", { class: "quiet" }, this.partition ? `${this.partition.name} has no replica yet.` : "No partition has a log."));
      return;
    }
    const state = this.partition.states[lastUpTo(this.partition.states.map((one) => one.from), time)];
    const leader = replicas.find((replica) => replica.node === state?.leader && this.life(replica.node) !== "down") ?? null;
    const cells = this.home.clientWidth < 620 ? CELLS_NARROW : CELLS;
    const consumers = this.consumers();
    const { from, unit } = range(replicas, leader, consumers, cells);
    const head = make("tr", {}, make("th", { scope: "col" }, "offset"), ...this.offsets(from, unit, cells), make("th", { scope: "col" }, "end"));
    const body = replicas.map((replica) => this.replica(replica, leader, state, { from, unit, cells }));
    if (consumers.length > 0) body.push(this.reading(consumers, { from, unit, cells }));
    const table = make("table", { class: "logs" }, make("thead", {}, head), make("tbody", {}, ...body));
    const note = unit > 1 ? ` Each cell is ${unit} records.` : "";
    const words = make("p", { class: "telling", "aria-live": "polite" }, this.telling(replicas, leader, state, consumers) + note);
    this.home.replaceChildren(words, table);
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

  /** A row with the places of consumers. @param {number[]} consumers @param {{from: number, unit: number, cells: number}} window */
  reading(consumers, { from, unit, cells }) {
    const row = make("tr", { class: "reading" }, make("th", { scope: "row" }, consumers.length === 1 ? "consumer" : "consumers"));
    for (let cell = 0; cell < cells; cell++) {
      const here = consumers.filter((next) => from + cell * unit <= next && next < from + (cell + 1) * unit);
      row.append(make("td", here.length > 0 ? { title: `next offset: ${here.join(", ")}` } : {}, here.length > 0 ? "▴" : ""));
    }
    row.append(make("td", { class: "end" }, String(consumers[0])));
    return row;
  }

  /** @param {number} from @param {number} unit @param {number} cells */
  offsets(from, unit, cells) {
    const heads = [];
    for (let cell = 0; cell < cells; cell += 4) {
      heads.push(make("th", { colspan: Math.min(4, cells - cell), class: "offset", scope: "colgroup" }, String(from + cell * unit)));
    }
    return heads;
  }

  /** @param {Replica} replica @param {Replica | null} leader @param {State | undefined} state @param {{from: number, unit: number, cells: number}} window */
  replica(replica, leader, state, { from, unit, cells }) {
    const name = this.run.nodes[replica.node] ?? "?";
    const life = this.life(replica.node);
    const role = life !== "up" ? life : replica === leader ? `leads, epoch ${state?.epoch}` : state?.in_sync.includes(replica.node) ? "in sync" : "out of sync";
    const row = make("tr", { class: life }, make("th", { scope: "row" }, name, make("small", {}, role)));
    const committed = leader?.high ?? replica.high;
    for (let cell = 0; cell < cells; cell++) {
      const offset = from + cell * unit;
      row.append(this.cell(replica, leader, offset, unit, committed));
    }
    const { cut } = replica;
    const note = cut && this.moment.time - cut.time < 2e6 ? make("small", { class: "cut" }, `truncated ${cut.to - cut.from}`) : "";
    row.append(make("td", { class: "end" }, String(replica.end), note));
    return row;
  }

  /** @param {Replica} replica @param {Replica | null} leader @param {number} offset @param {number} unit @param {number} committed */
  cell(replica, leader, offset, unit, committed) {
    const batch = batchAt(replica, offset);
    const border = offset <= committed && committed < offset + unit ? " high" : "";
    if (!batch && offset < replica.start) return make("td", { class: "deleted", title: "deleted" });
    if (!batch) return make("td", { class: `none${border}` });
    const writer = this.partition.states.find((state) => state.epoch === batch.epoch && state.leader !== null)?.leader;
    const theirs = leader && leader !== replica ? batchAt(leader, offset) : batch;
    const differs = !theirs || theirs.epoch !== batch.epoch || theirs.variant !== batch.variant;
    const isLost = this.partition.lost.some(
      ([from, to, epoch]) => from < offset + unit && offset < to && (batchAt(replica, Math.max(from, offset))?.epoch ?? epoch) < epoch,
    );
    const parts = [colour(this.run.nodes[writer ?? -1]), offset < committed && !differs ? "committed" : "written"];
    if (differs) parts.push("differs");
    if (replica.synced <= offset) parts.push("unsynced");
    const transaction = transactionOf(replica, batch);
    if (transaction === "open" || transaction === "aborted") parts.push(transaction);
    const told = batch.ends === undefined ? transaction && `in a transaction that is ${transaction}` : `${batch.ends ? "commit" : "abort"} marker`;
    const fate = isLost ? ", acknowledged and lost" : differs ? ", not in the leader's log" : "";
    const title = `offset ${offset}, written in epoch ${batch.epoch}${told ? `, ${told}` : ""}${fate}`;
    return make("td", { class: parts.join(" ") + border, title }, isLost ? "✕" : batch.ends === undefined ? "" : batch.ends ? "✓" : "–");
  }

  /** @param {number} node */
  life(node) {
    const life = this.run.lives[node] ?? [];
    return life[lastUpTo(life.map((stretch) => stretch.from), this.moment.time)]?.state ?? "up";
  }

  /** The same in some sentences. @param {Replica[]} replicas @param {Replica | null} leader @param {State | undefined} state @param {number[]} consumers */
  telling(replicas, leader, state, consumers) {
    const name = (/** @type {Replica} */ replica) => capital(this.run.nodes[replica.node] ?? "?");
    if (!leader) return `At ${seconds(this.moment.time)} ${this.partition.name} has no leader and accepts no writes.`;
    const sentences = [
      `At ${seconds(this.moment.time)} ${this.run.nodes[leader.node]} leads ${this.partition.name} in epoch ${state?.epoch}. Its high watermark is ${leader.high}.`,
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

/** @param {string} text */
const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** How far the last consumer is behind. @param {number[]} consumers @param {Replica} leader */
function behind(consumers, leader) {
  const [next] = consumers;
  const who = consumers.length === 1 ? "The consumer" : `Of ${consumers.length} consumers the last`;
  if (next < leader.start) return `${who} is at offset ${next}, which has been deleted.`;
  return next < leader.end ? `${who} has ${counted(leader.end - next, "record")} still to read.` : `${who} has read everything.`;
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
