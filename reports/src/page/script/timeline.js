// The time line: marks, faults, what each node did for the chosen partition, and a slider for the moment.

const ROW = 18;
const BAR = 13;
/** Width of a letter in bars. */
const LETTER = 6.1;
const MARKS = { lost: "✕", violated: "!", duplicated: "2", elected: "▲" };

class Timeline {
  /** @param {HTMLElement} home @param {Run} run @param {Trace} trace @param {Moment} moment @param {string} link */
  constructor(home, run, trace, moment, link) {
    this.run = run;
    this.trace = trace;
    this.moment = moment;
    this.link = link;
    this.partition = 0;
    this.from = run.focus[0];
    this.to = run.focus[1];
    this.zoom = make("button", { type: "button", class: "zoom" });
    this.zoom.hidden = this.isWhole();
    this.zoom.addEventListener("click", () => this.showInterval(this.isWhole() ? run.focus : [0, run.end]));
    this.picture = make("div", { class: "picture" });
    this.slider = /** @type {HTMLInputElement} */ (
      make("input", { type: "range", min: this.from, max: this.to, step: "any", "aria-label": "Time in the run", class: "slider" })
    );
    home.append(this.picture, this.slider, this.zoom);
    this.slider.addEventListener("input", () => moment.goTo(Math.round(Number(this.slider.value))));
    this.slider.addEventListener("keydown", (event) => this.key(event));
    this.picture.addEventListener("pointerdown", (event) => this.point(event));
    new ResizeObserver(() => this.draw()).observe(this.picture);
    moment.follow(() => this.now());
  }

  /** @param {number} partition */
  show(partition) {
    this.partition = partition;
    this.draw();
  }

  isWhole() {
    return this.from === 0 && this.to === this.run.end;
  }

  /** @param {number[]} interval */
  showInterval([from, to]) {
    [this.from, this.to] = [from, to];
    [this.slider.min, this.slider.max] = [String(from), String(to)];
    if (this.moment.time < from || to < this.moment.time) this.moment.goTo(to);
    this.draw();
  }

  /** @param {number} step */
  step(step) {
    const from = this.moment.event?.trace === this.trace ? this.moment.event.place : lastUpTo(this.trace.time, this.moment.time);
    this.moment.choose(this.trace, this.trace.next(from, step < 0 ? -1 : 1, this.partition));
  }

  /** Arrows go from event to event; page keys from second to second, as the slider does by itself. @param {KeyboardEvent} event */
  key(event) {
    const step = { ArrowRight: 1, ArrowUp: 1, ArrowLeft: -1, ArrowDown: -1 }[event.key];
    if (!step) return;
    event.preventDefault();
    this.step(step);
  }

  /** @param {PointerEvent} event */
  point(event) {
    if (event.target instanceof Element && event.target.closest("a")) return;
    const x = event.clientX - this.picture.getBoundingClientRect().left;
    const time = this.from + ((x - LEFT) / (this.width() - LEFT - RIGHT)) * (this.to - this.from);
    this.moment.goTo(Math.min(this.to, Math.max(this.from, Math.round(time))));
  }

  width() {
    return Math.max(300, this.picture.clientWidth);
  }

  /** @param {number} time */
  x(time) {
    const share = (time - this.from) / Math.max(1, this.to - this.from);
    return LEFT + Math.min(1, Math.max(0, share)) * (this.width() - LEFT - RIGHT);
  }

  draw() {
    this.zoom.textContent = this.isWhole() ? "Show the failure" : "Show the whole run";
    const rows = [this.marks(), ...this.faults(), ...this.nodes()];
    const height = rows.length * ROW + 22;
    const picture = draw("svg", { width: this.width(), height, role: "group", "aria-label": "Timeline" });
    picture.append(this.axis(rows.length * ROW));
    rows.forEach((row, place) => {
      row.setAttribute("transform", `translate(0 ${place * ROW + 2})`);
      picture.append(row);
    });
    this.line = draw("line", { class: "now", y1: 0, y2: height - 16 });
    picture.append(this.line);
    this.picture.replaceChildren(picture);
    this.now();
  }

  now() {
    const { time, event } = this.moment;
    // A link or a step can lead to an event outside the interval.
    if (event?.trace === this.trace && (time < this.from || this.to < time)) return this.showInterval([0, this.run.end]);
    this.line?.setAttribute("x1", String(this.x(time)));
    this.line?.setAttribute("x2", String(this.x(time)));
    this.slider.value = String(time);
    const what = event?.trace === this.trace ? `: ${this.trace.what[event.place]}` : "";
    this.slider.setAttribute("aria-valuetext", seconds(time) + what);
  }

  /** @param {number} height */
  axis(height) {
    const all = (this.to - this.from) / 1e6;
    const room = Math.max(3, (this.width() - LEFT) / 70);
    const step = [0.001, 0.002, 0.005, 0.01, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800, 3600].find((one) => all / one <= room) ?? all;
    const axis = draw("g", { class: "axis", "aria-hidden": "true" });
    for (let at = Math.ceil(this.from / 1e6 / step) * step; at <= this.to / 1e6; at += step) {
      const x = this.x(at * 1e6);
      const text = at < 120 ? `${Number(at.toFixed(3))} s` : `${Number((at / 60).toFixed(1))} min`;
      axis.append(draw("line", { x1: x, x2: x, y1: 0, y2: height }), draw("text", { x, y: height + 14 }, text));
    }
    return axis;
  }

  /** A row with its name. @param {string} name */
  row(name) {
    return draw("g", {}, draw("text", { class: "name", x: LEFT - 8, y: 11 }, name));
  }

  marks() {
    const row = this.row("");
    /** @type {number[]} */
    const taken = [];
    for (const mark of this.run.marks) {
      if (mark.partition !== null && mark.partition !== this.partition) continue;
      if (mark.time < this.from || this.to < mark.time) continue;
      const kind = /** @type {keyof typeof MARKS} */ (mark.kind);
      const x = this.x(mark.time);
      // Elections that cannot be told apart are one mark; what went wrong always has its own.
      if (kind === "elected" && taken.some((other) => Math.abs(x - other) < 9)) continue;
      taken.push(x);
      const sign = draw("text", { class: `mark ${kind}`, x, y: 12 }, MARKS[kind]);
      row.append(this.anchor(mark.event, `${seconds(mark.time)}: ${mark.label}`, sign));
    }
    return row;
  }

  /** Faults, in as many rows as they overlap. */
  faults() {
    /** @type {{to: number, row: Element}[]} */
    const rows = [];
    for (const fault of this.run.faults) {
      if (fault.to < this.from || this.to < fault.from) continue;
      let free = rows.find((row) => row.to <= fault.from);
      if (!free) {
        free = { to: 0, row: this.row(rows.length === 0 ? "faults" : "") };
        rows.push(free);
      }
      free.to = fault.to;
      this.bar(free.row, fault, "fault", fault.label);
    }
    return rows.map(({ row }) => row);
  }

  /** A row for each server, in the colours of the chosen partition; then clients that crashed or slept. */
  nodes() {
    const partition = this.run.partitions[this.partition];
    const rows = [];
    for (const [number, life] of Object.entries(this.run.lives)) {
      const node = Number(number);
      const name = this.run.nodes[node] ?? "";
      const isServer = /^(broker|controller) /.test(name);
      // Of clients only those that fell asleep or died, and came back.
      if (!isServer && life.length < 3) continue;
      const row = this.row(name);
      if (isServer && partition) this.roles(row, node, name, partition.states);
      for (const stretch of life) {
        if (stretch.state !== "up") this.bar(row, stretch, stretch.state, stretch.label);
        else if (!isServer) this.bar(row, stretch, "in-sync", "");
      }
      rows.push(row);
    }
    return rows;
  }

  /** Where a node leads, and where it is in sync. @param {Element} row @param {number} node @param {string} name @param {State[]} states */
  roles(row, node, name, states) {
    const isReplica = states.some((state) => state.in_sync.includes(node));
    /** @param {State} state */
    const role = (state) => {
      if (state.leader === node) return [`leads ${colour(name)}`, `leads, epoch ${state.epoch}`];
      if (state.in_sync.includes(node)) return ["in-sync", "in sync"];
      return isReplica ? ["out-of-sync", "out of sync"] : ["", ""];
    };
    for (let place = 0; place < states.length; ) {
      const [kind, label] = role(states[place]);
      let next = place + 1;
      while (next < states.length && role(states[next])[1] === label) next++;
      const { from, event } = states[place];
      if (kind) this.bar(row, { from, to: states[next]?.from ?? this.run.end, state: "", label, event }, kind, label);
      place = next;
    }
  }

  /** @param {Element} row @param {Stretch} stretch @param {string} kind @param {string} label */
  bar(row, { from, to, event }, kind, label) {
    if (to < this.from || this.to < from) return;
    const x = this.x(from);
    // What is too short to be seen is still there to be found.
    const width = Math.max(1.5, this.x(to) - x);
    const parts = [draw("rect", { class: kind, x, y: 1, width, height: BAR, rx: 2 })];
    const letters = Math.floor((width - 8) / LETTER);
    const shown = label.length <= letters ? label : `${label.slice(0, letters - 1)}…`;
    if (letters >= 4 && label && kind !== "in-sync") parts.push(draw("text", { class: `label ${kind}`, x: x + 4, y: 11 }, shown));
    row.append(this.anchor(event, `${label || "up"}, ${seconds(from)} to ${seconds(to)}`, ...parts));
  }

  /** @param {number} event @param {string} title @param {Element[]} parts */
  anchor(event, title, ...parts) {
    // The slider and the list of events are the way by keyboard: a run may have hundreds of these.
    return draw("a", { href: `#${this.link}=${event}`, tabindex: -1 }, draw("title", {}, title), ...parts);
  }
}
