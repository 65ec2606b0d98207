// The logs of a partition's replicas, played up to any moment. `logs.rs` says what the numbers are.

/**
 * `producer` is that of a batch's transaction, and `ends` says of a marker whether it commits.
 * @typedef {{base: number, end: number, epoch: number, variant: number, producer?: number, ends?: boolean}} Batch
 * @typedef {{node: number, role: string, epoch: number, start: number, end: number, high: number, synced: number, batches: Batch[],
 *   compacted: Set<number>, since: number}} Replica
 */

/** How many numbers follow time, code and node. */
const ARGUMENTS = [4, 1, 1, 1, 3, 3, 2, 1, 1, 0, 2, 3, 1, 2];

class Player {
  /** @param {number[]} log */
  constructor(log) {
    this.log = log;
    this.position = 0;
    this.time = 0;
    /** @type {Map<number, Replica>} */
    this.replicas = new Map();
  }

  rewind() {
    this.position = 0;
    this.time = 0;
    this.replicas.clear();
  }

  /** The replicas at a moment, by their nodes. @param {number} time */
  at(time) {
    if (time < this.time) this.rewind();
    while (this.position < this.log.length && this.time + this.log[this.position] <= time) {
      this.time += this.log[this.position];
      const code = this.log[this.position + 1];
      const node = this.log[this.position + 2];
      const first = this.position + 3;
      this.position = first + ARGUMENTS[code];
      this.step(code, this.replica(node), this.log[first], this.log[first + 1], this.log[first + 2], this.log[first + 3]);
    }
    return [...this.replicas.values()].sort((one, other) => one.node - other.node);
  }

  /** @param {number} node */
  replica(node) {
    let replica = this.replicas.get(node);
    if (!replica) {
      replica = { node, role: "", epoch: -1, start: 0, end: 0, high: 0, synced: 0, batches: [], compacted: new Set(), since: 0 };
      this.replicas.set(node, replica);
    }
    return replica;
  }

  /** @param {number} code @param {Replica} replica @param {number} a @param {number} b @param {number} c @param {number} d */
  step(code, replica, a, b, c, d) {
    switch (code) {
      case 0:
        cut(replica, a);
        replica.batches.push({ base: a, end: b, epoch: c, variant: d });
        replica.end = b;
        break;
      case 1:
        cut(replica, a);
        break;
      case 2:
        replica.synced = a;
        break;
      case 3:
        replica.high = a;
        break;
      case 4:
        replica.role = "leads";
        replica.since = this.time;
        replica.epoch = a;
        replica.high = c;
        break;
      case 5:
        replica.role = "follows";
        replica.epoch = a;
        break;
      case 6:
        cut(replica, b);
        replica.start = a;
        replica.end = b;
        replica.role = "";
        break;
      case 7:
        replica.start = a;
        break;
      case 8:
        replica.batches = [];
        replica.start = replica.end = replica.synced = a;
        break;
      case 9:
        this.replicas.delete(replica.node);
        break;
      case 12:
        replica.compacted.add(a);
        break;
      case 13:
        replica.since = this.time;
        replica.epoch = a;
        replica.role = b === 1 ? "leads" : "follows";
        break;
      case 10:
      case 11: {
        const batch = replica.batches[replica.batches.length - 1];
        if (batch && batch.base === a) batch.producer = b;
        if (batch && batch.base === a && code === 11) batch.ends = c === 1;
        break;
      }
    }
  }
}

/** Takes out whatever a log has from an offset on. @param {Replica} replica @param {number} to */
function cut(replica, to) {
  const { batches } = replica;
  while (batches.length > 0 && batches[batches.length - 1].base >= to) batches.pop();
  const last = batches[batches.length - 1];
  if (last && last.end > to) batches[batches.length - 1] = { ...last, end: to };
  replica.end = Math.min(replica.end, to);
  replica.high = Math.min(replica.high, to);
  replica.synced = Math.min(replica.synced, to);
}

/** The place of the first batch that ends beyond an offset. @param {Batch[]} batches @param {number} offset */
function placeOf(batches, offset) {
  let low = 0;
  let high = batches.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (batches[middle].end <= offset) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The batch that holds an offset. @param {Replica} replica @param {number} offset @returns {Batch | null} */
function batchAt({ batches, start }, offset) {
  const batch = batches[placeOf(batches, offset)];
  return batch && batch.base <= offset && offset >= start ? batch : null;
}

/**
 * What became of the transaction that a batch belongs to, by the log that has it; none if it belongs to none.
 * @param {Replica} replica @param {Batch} batch @returns {"open" | "committed" | "aborted" | null}
 */
function transactionOf({ batches }, batch) {
  if (batch.producer === undefined || batch.ends !== undefined) return null;
  for (let place = placeOf(batches, batch.end); place < batches.length; place++) {
    const { producer, ends } = batches[place];
    if (producer === batch.producer && ends !== undefined) return ends ? "committed" : "aborted";
  }
  return "open";
}

/** Where the first transaction begins that is open; none if none is. @param {Replica} replica @returns {number | null} */
function openSince({ batches }) {
  const ended = new Set();
  let first = null;
  for (let place = batches.length - 1; place >= 0; place--) {
    const { base, producer, ends } = batches[place];
    if (producer === undefined) continue;
    if (ends !== undefined) ended.add(producer);
    else if (!ended.has(producer)) first = base;
  }
  return first;
}
