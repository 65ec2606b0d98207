// The events: what led to the chosen one and what followed, and a list that can be filtered.

/** Rows that are drawn at a time. */
const CHUNK = 300;
const LED_MAX = 6;

class EventList {
  /** @param {HTMLElement} home @param {Run} run @param {Trace} trace @param {Moment} moment @param {string} link @param {Stage} stage */
  constructor(home, run, trace, moment, link, stage) {
    this.stage = stage;
    this.run = run;
    this.trace = trace;
    this.moment = moment;
    this.link = link;
    this.story = make("div", { class: "story", "aria-live": "polite" });
    this.search = /** @type {HTMLInputElement} */ (
      make("input", { type: "search", placeholder: "filter, such as: broker 2 leads", "aria-label": "Filter events" })
    );
    this.flow = /** @type {HTMLInputElement} */ (make("input", { type: "checkbox" }));
    this.count = make("span", { class: "faint" });
    this.body = make("tbody");
    this.more = make("button", { type: "button" }, "Show more");
    const head = make("tr", {}, ...["#", "time", "node", "partition", "description"].map((name) => make("th", { scope: "col" }, name)));
    const form = make("form", {}, this.search, make("label", {}, this.flow, " include appends, syncs, commits and acknowledgements"), this.count);
    const table = make("div", { class: "scroll", tabindex: 0, role: "region", "aria-label": "Events" }, make("table", { class: "events" }, make("thead", {}, head), this.body));
    home.append(this.story, make("details", {}, make("summary", {}, "All events"), form, table, this.more));
    this.all = /** @type {HTMLDetailsElement} */ (home.lastElementChild);
    /** @type {number[]} */
    this.shown = [];
    this.from = 0;
    this.to = 0;
    this.all.addEventListener("toggle", () => this.filter());
    this.search.addEventListener("input", () => this.filter());
    this.flow.addEventListener("change", () => this.filter());
    form.addEventListener("submit", (event) => event.preventDefault());
    this.more.addEventListener("click", () => this.list(this.from, this.to + CHUNK));
    moment.follow(() => this.now());
  }

  filter() {
    if (!this.all.open) return;
    const words = this.search.value.toLowerCase().split(/\s+/).filter(Boolean);
    const { trace } = this;
    this.shown = [];
    for (let place = 0; place < trace.length; place++) {
      if (trace.weight[place] === "2" && !this.flow.checked) continue;
      const text = words.length === 0 ? "" : `${this.run.nodes[trace.node[place]]} ${trace.names[trace.partition[place]]} ${trace.what[place]}`.toLowerCase();
      if (words.every((word) => text.includes(word))) this.shown.push(place);
    }
    const near = lastUpTo(this.shown.map((place) => trace.time[place]), this.moment.time);
    this.list(words.length > 0 ? 0 : Math.max(0, near - 10), Math.max(0, near - 10) + CHUNK);
  }

  /** @param {number} from @param {number} to */
  list(from, to) {
    [this.from, this.to] = [from, Math.min(to, this.shown.length)];
    this.body.replaceChildren(...this.shown.slice(this.from, this.to).map((place) => this.row(place)));
    this.more.hidden = this.to === this.shown.length;
    this.count.textContent = `${counted(this.shown.length, "event")}${this.from > 0 ? `, starting at number ${this.from + 1}` : ""}`;
    this.mark();
  }

  /** @param {number} place */
  row(place) {
    const { trace } = this;
    const number = make("a", { href: `#${this.link}=${trace.index[place]}` }, String(trace.index[place]));
    const cells = [number, seconds(trace.time[place]), this.run.nodes[trace.node[place]] ?? "", trace.names[trace.partition[place]], trace.what[place]];
    return make("tr", { "data-place": place, class: `weight-${trace.weight[place]}` }, ...cells.map((cell) => make("td", {}, cell)));
  }

  mark() {
    const chosen = this.moment.event?.trace === this.trace ? this.moment.event.place : -1;
    for (const row of this.body.children) row.classList.toggle("chosen", Number(row.getAttribute("data-place")) === chosen);
  }

  now() {
    const { event } = this.moment;
    this.mark();
    if (event && event.trace !== this.trace) return;
    const place = event?.place ?? this.before();
    if (place < 0) return this.story.replaceChildren();
    const led = this.trace.led(place, LED_MAX).map((at) => this.item(at, ""));
    const followed = this.trace.followed(place, LED_MAX).map((at) => this.item(at, ""));
    this.story.replaceChildren(
      make("h2", { class: "part" }, event ? "What led to this, and what followed" : "The latest event, and what led to it"),
      make("ol", {}, ...led, this.item(place, "this"), ...followed),
    );
  }

  /** False for an event of a partition that is not on the stage. @param {number} place */
  isShown(place) {
    const partition = this.trace.partition[place];
    return partition >= this.run.partitions.length || this.stage.shown.includes(partition);
  }

  /** The last event that changed something. */
  before() {
    let place = lastUpTo(this.trace.time, this.moment.time);
    while (place >= 0 && (this.trace.weight[place] === "2" || !this.isShown(place))) place--;
    return place;
  }

  /** @param {number} place @param {string} kind */
  item(place, kind) {
    const { trace } = this;
    const partition = trace.names[trace.partition[place]];
    const node = this.run.nodes[trace.node[place]] ?? "";
    // The world and the run speak for themselves.
    const who = trace.weight[place] === "1" ? trace.what[place] : `${node} ${trace.what[place]}`;
    const link = make("a", { href: `#${this.link}=${trace.index[place]}` }, make("time", {}, seconds(trace.time[place])), ` ${who}`);
    return make("li", kind ? { class: kind, "aria-current": "true" } : {}, link, partition ? make("small", {}, ` ${partition}`) : "");
  }
}
