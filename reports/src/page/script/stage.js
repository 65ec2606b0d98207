// The stage: clients, logs and messages at one step of a run. Every step takes equally long, so idle time is skipped.

const STEP_MS = 900;
const TOGETHER_MAX = 3;

/** The rule behind each kind of step. @type {Record<string, string>} */
const RULES = {
  send: "A producer sends each record to the leader of one partition.",
  acknowledged: "From now on the producer relies on this record, and does not send it again.",
  failed: "Without an acknowledgement, nothing is promised for this record.",
  read: "Reading removes nothing from the log.",
  assignment: "A group gives each partition to one of its members.",
  offset: "The partition's next owner in this group should resume here.",
  append: "A log grows only at its end. A record's position is its offset.",
  sync: "Only what is synced to disk is safe from a power loss.",
  watermark: "Records below the high watermark count as committed. Followers learn it from the leader, a little later.",
  truncate: "A follower should remove only what its leader does not have.",
  delete: "Old segments are deleted whether or not they have been read.",
  compact: "Compaction keeps the latest record of each key. Offsets do not change.",
  elect: "Each new leader should have a higher epoch, which it stamps on the records that it appends.",
  in_sync: "A commit should wait for all in-sync replicas, so that any of them can be the next leader.",
};

/** What to find on the stage, the class of the symbol that stands for it, and what it means. @type {[string | RegExp, string, string][]} */
const LEGEND = [
  ["td.committed", "is-committed", "committed"],
  ["td.written", "is-written", "not known to be committed"],
  ["td.high", "is-high", "high watermark (hw) of that replica"],
  ["td.unsynced", "is-unsynced", "not synced to disk"],
  ["td.open", "is-open", "in an open transaction"],
  ["td.aborted", "is-aborted", "aborted"],
  ["td.deleted", "is-deleted", "deleted or compacted"],
  ["td.decides", "", "L2: broker 2 is elected. ISR: an in-sync set changes. Act: a controller becomes active"],
  [".is-surprise .marked", "is-marked", "what to look at"],
  [".stage:not(.is-surprise) .marked", "is-marked", "part of what went wrong"],
  [/^[A-Z]/, "", "A, B, …: records, in the order of sending"],
  [/^#/, "", "#0, #1, …: records, in the order of sending"],
  [/′/, "", "′ a pipeline's result for that record"],
  [/^·/, "", "· a probe of the simulator"],
  [/e\d+$/, "", "e1: written in leader epoch 1"],
  [/k\d+$/, "", "k1: has key 1"],
  [/≠/, "", "≠ not in the leader's log"],
  [/✕/, "", "✕ acknowledged, and lost"],
  [/…/, "", "… sent, no response yet"],
  [/✓\d/, "", "✓4: acknowledged at offset 4"],
  [/\?/, "", "? no acknowledgement"],
];

/** The symbols that are on the stage. A cell has the colour of the leader that wrote it. @param {HTMLElement} scene */
function legendOf(scene) {
  const texts = [...scene.querySelectorAll("[data-record]:not(.decides)")].map((cell) => cell.textContent ?? "");
  return LEGEND.flatMap(([what, sign, text]) => {
    const cells = typeof what === "string" ? [...scene.querySelectorAll(what)] : [];
    if (typeof what === "string" ? cells.length === 0 : !texts.some((own) => what.test(own))) return [];
    const colours = ["is-committed", "is-written"].includes(sign) ? new Set(cells.map((cell) => cell.classList[0])) : [""];
    return make("li", {}, ...(sign ? [...colours].map((colour) => make("i", { class: `${sign} ${colour}` })) : []), text);
  });
}

/** @param {Step} step */
function ruleOf({ to, time, text, kind }) {
  if (!to) return RULES[kind];
  if (to[1] === null) return "This message is lost: its receiver never reads it.";
  if (to[1] - time > 1e6) return `This message is held up for ${seconds(to[1] - time)}. By then, its request may have timed out.`;
  return text.startsWith("Fetch") ? "Followers and consumers pull. The offset also tells the leader how much a follower has." : "";
}

class Stage {
  /** A report has its own slider, and the clock of the trace. @param {HTMLElement} home @param {Run} run @param {Moment} moment @param {boolean} isReport */
  constructor(home, run, moment, isReport) {
    this.run = run;
    this.moment = moment;
    this.isReport = isReport;
    /** The partitions that are shown, and their steps. @type {number[]} */
    this.shown = [];
    /** @type {Step[]} */
    this.steps = [];
    /** @type {number[]} */
    this.times = [];
    /** @type {Logs[]} */
    this.logs = [];
    /** Where each message in flight was drawn. @type {Map<Step, number>} */
    this.heights = new Map();
    this.place = -1;
    this.timer = 0;
    this.toggle = button("Play", () => this.play(!this.timer));
    this.speed = make("select", { "aria-label": "Speed" }, ...[0.5, 1, 2, 4, 16].map((value) => make("option", { value, selected: value === 1 }, `${value}×`)));
    this.choice = make("select", { "aria-label": "Partition" });
    this.slider = make("input", { type: "range", min: 0, "aria-label": "Step", hidden: isReport, list: !isReport && "marks" });
    this.marks = make("datalist", { id: !isReport && "marks" });
    this.alarm = make("p", { class: "alarm" });
    this.caption = make("p", { class: "caption", "aria-live": "polite" });
    this.faults = make("p", { class: "faults" });
    this.scene = make("div", { class: "scene" });
    this.words = make("p", { class: "telling" });
    this.diagram = make("div");
    const steppers = [button("Rewind", () => this.go(0)), button("‹", () => this.go(this.place - 1), { "aria-label": "Previous step" }), this.toggle];
    const controls = make("div", { class: "controls" }, ...steppers, button("›", () => this.go(this.place + 1), { "aria-label": "Next step" }), this.speed, this.choice, this.slider, this.marks);
    this.legend = make("ul", { "aria-label": "Legend" });
    const messages = make("details", { open: !isReport || innerWidth < 640 }, make("summary", {}, "The latest messages"), this.diagram);
    home.append(this.alarm, controls, this.caption, this.faults, this.scene, make("div", { class: "legend" }, this.legend), this.words, messages);
    this.slider.addEventListener("input", () => this.go(this.slider.valueAsNumber));
    this.choice.addEventListener("change", () => this.choose());
    moment.follow(() => this.draw());
    new ResizeObserver(() => this.draw()).observe(controls);
    this.load(run);
  }

  /** @param {Run} run */
  load(run) {
    const [before, { anomaly }] = [this.choice.selectedOptions[0]?.text, run.stage];
    this.run = run;
    this.play(false);
    const options = run.partitions.map(({ name }, value) => make("option", { value }, name));
    const own = options.filter((_, place) => run.stage.steps.some((step) => step.kind === "send" && step.partition === place));
    own.sort((one, other) => one.text.localeCompare(other.text));
    if (!this.isReport && own.length > 1 && own.length <= TOGETHER_MAX) options.unshift(make("option", { value: own.map(({ value }) => value).join() }, "all partitions"));
    this.choice.replaceChildren(...options);
    this.choice.value = (options.find(({ text }) => text === before) ?? options.find(({ value }) => value.includes(",")) ?? own[0] ?? options[0])?.value ?? "";
    this.alarm.hidden = !anomaly;
    if (anomaly) this.alarm.replaceChildren(`At ${this.clock(anomaly.time)}: ${anomaly.text}.`, button("Show it", () => this.open()));
    this.choose();
  }

  choose() {
    this.shown = this.choice.value.split(",").filter(Boolean).map(Number);
    this.logs = this.shown.map((place) => new Logs(this.run, place, this.moment));
    this.steps = this.run.stage.steps.filter(({ partition }) => partition === null || this.shown.includes(partition));
    this.times = this.steps.map(({ time }) => time);
    this.slider.max = String(this.steps.length - 1);
    const isMarked = (/** @type {Step} */ { kind, time }) => ["fault", "elect"].includes(kind) || time === this.run.stage.anomaly?.time;
    if (!this.isReport) this.marks.replaceChildren(...this.steps.flatMap((step, value) => (isMarked(step) ? [make("option", { value })] : [])));
    this.place = -1;
    this.moment.notify();
  }

  /** Goes to the anomaly, or else to the first record. */
  open() {
    const { anomaly } = this.run.stage;
    if (!anomaly) return this.go(this.steps.findIndex(({ kind }) => kind === "send"));
    if (anomaly.partition !== null && !this.shown.includes(anomaly.partition)) {
      this.choice.value = String(anomaly.partition);
      this.choice.dispatchEvent(new Event("change"));
    }
    this.play(false);
    this.place = this.steps.findIndex(({ time, node, kind }) => time === anomaly.time && node === anomaly.node && ["elect", "read"].includes(kind));
    this.moment.goTo(anomaly.time);
  }

  /** @param {string} name */
  followRecord(name) {
    this.go(this.steps.findIndex(({ records }) => records.some(([other]) => other === name)));
    this.toggle.focus();
  }

  /** @param {number} place */
  go(place, isPlaying = false) {
    this.place = Math.max(0, Math.min(place, this.steps.length - 1));
    this.play(isPlaying && this.place < this.steps.length - 1);
    this.moment.goTo(this.times[this.place] ?? 0);
    if (this.steps[this.place]) moveRecords(this);
  }

  pause() {
    return STEP_MS / Number(this.speed.value);
  }

  /** @param {boolean} isPlaying */
  play(isPlaying) {
    clearTimeout(this.timer);
    this.timer = isPlaying ? setTimeout(() => this.go((this.place + 1) % this.steps.length, true), this.timer && this.pause()) : 0;
    this.toggle.textContent = isPlaying ? "Stop" : "Play";
  }

  /** @param {number} time */
  clock(time) {
    return seconds(this.isReport ? time : time - this.run.stage.workload[0]);
  }

  /** @param {number} node @param {number | null} partition */
  row(node, partition) {
    return this.scene.querySelector(`[data-partition="${partition}"] [data-node="${node}"]`) ?? this.scene.querySelector(`[data-node="${node}"]`);
  }

  draw() {
    const [{ run, scene }, { time }] = [this, this.moment];
    if (this.times[this.place] !== time) this.place = lastUpTo(this.times, time);
    const step = this.steps[this.place];
    const width = scene.clientWidth - (parseFloat(getComputedStyle(scene).paddingRight) || 0);
    const logs = this.logs.map((one) => one.draw(width, step));
    const { writers, readers } = step ? clientLanes(this, width) : { writers: [], readers: [] };
    scene.replaceChildren(...writers, ...logs.map(({ table }) => table), ...readers);
    const active = run.partitions.find(({ name }) => name === "metadata")?.states.findLast(({ from }) => from <= time)?.leader;
    run.nodes.forEach((name, node) => {
      if (/^(broker|controller) \d+$/.test(name) && !this.row(node, null)) scene.append(lane(run, node, time, node === active ? "last elected" : ""));
    });
    this.words.textContent = logs.map(({ words }) => words).join(" ");
    this.diagram.replaceChildren(step ? sequence(this) : "");
    this.explain(step);
    this.mark(step);
    this.legend.replaceChildren(...legendOf(scene));
    if (step) drawFlight(this);
  }

  /** @param {Step | undefined} step */
  explain(step) {
    const { nodes, stage } = this.run;
    const text = step?.to ? `${nodes[step.node]} → ${nodes[step.to[0]]}: “${step.text}”` : (step?.text ?? "");
    const rule = step && ruleOf(step);
    this.caption.replaceChildren(make("b", {}, this.clock(step?.time ?? this.moment.time)), ` ${capital(text)}`, make("small", {}, rule ?? "", stage.is_cut ? " This run is long, so some sends, messages and reads are no steps." : ""));
    const active = this.run.faults.filter(({ from, to }) => from <= this.moment.time && this.moment.time < to);
    this.faults.textContent = active.length > 0 ? `In effect: ${active.map(({ event }) => stage.faults[event]).join("; ")}` : "";
    this.slider.value = String(this.place);
    this.slider.setAttribute("aria-valuetext", text);
  }

  /** @param {Step | undefined} step */
  mark(step) {
    const { anomaly } = this.run.stage;
    if (step) this.row(step.node, step.partition)?.classList.add("acts");
    if (!anomaly || this.moment.time < anomaly.time) return;
    if (anomaly.records.length === 0) this.row(anomaly.node, anomaly.partition)?.classList.add("blamed");
    const names = new Set(anomaly.records.map(([name]) => name));
    for (const cell of this.scene.querySelectorAll("[data-record]")) cell.classList.toggle("marked", names.has(cell.getAttribute("data-record") ?? ""));
  }
}
