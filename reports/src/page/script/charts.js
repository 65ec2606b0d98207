// How clients were served: records a second, and the time that acknowledgements took, with the faults as bands behind them.
/* global uPlot */

/** @typedef {{records: number, milliseconds: number}} Scale */

/** What all runs of a page fit into: curves side by side need one scale. @param {Run[]} runs @returns {Scale} */
function scaleOf(runs) {
  const rates = runs.flatMap((run) => run.rates ?? []);
  /** @param {(number | null)[]} values */
  const most = (values) => values.reduce((/** @type {number} */ most, value) => Math.max(most, value ?? 0), 10);
  const slowest = most(rates.flatMap((one) => one.slowest));
  return { records: most(rates.flatMap((one) => [...one.acknowledged, ...one.read])) * 1.05, milliseconds: 10 ** Math.ceil(Math.log10(slowest)) };
}

class Charts {
  /** @param {HTMLElement} home @param {Run} run @param {Rates} rates @param {Moment} moment @param {Scale} scale */
  constructor(home, run, rates, moment, scale) {
    this.home = home;
    this.run = run;
    this.rates = rates;
    this.moment = moment;
    this.scale = scale;
    /** @type {uPlot[]} */
    this.plots = [];
    new ResizeObserver(() => this.draw()).observe(home);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.draw());
    moment.follow(() => this.plots.forEach((plot) => plot.redraw(false, false)));
  }

  draw() {
    const { step, acknowledged, read, median, slowest } = this.rates;
    const times = acknowledged.map((_, place) => place * step);
    this.plots.forEach((plot) => plot.destroy());
    const stopped = longestPause(acknowledged) * step;
    const figures = [
      this.figure("Records per second", `Peak: ${Math.max(...acknowledged)} acknowledged per second. Longest gap: ${stopped.toFixed(1)} s.`),
      this.figure("Acknowledgement latency (ms)", `The maximum was ${Math.max(0, ...slowest.map((one) => one ?? 0))} ms.`),
    ];
    this.home.replaceChildren(...figures);
    this.plots = [
      this.plot(figures[0], [times, acknowledged, read], ["acknowledged", "read"], 1, this.scale.records),
      this.plot(figures[1], [times, median, slowest], ["median", "max"], 3, this.scale.milliseconds),
    ];
  }

  /** @param {string} title @param {string} summary */
  figure(title, summary) {
    return make("figure", { "aria-label": `${title}. ${summary}` }, make("figcaption", {}, title));
  }

  /** @param {HTMLElement} home @param {(number | null)[][]} data @param {string[]} names @param {1 | 3} distribution of the vertical axis: even, or by powers of ten @param {number} most */
  plot(home, data, names, distribution, most) {
    const style = getComputedStyle(this.home);
    const ink = (/** @type {string} */ name) => style.getPropertyValue(name);
    const axis = { stroke: ink("--faint"), grid: { stroke: ink("--line"), width: 1 }, ticks: { show: false }, font: "11px system-ui" };
    const value = (/** @type {uPlot} */ _, /** @type {number | null} */ number) => (number === null ? "" : String(number));
    const series = names.map((label, place) => ({ label, value, stroke: ink(place === 0 ? "--first" : "--second"), width: 1.5, points: { show: distribution === 3, size: 4 } }));
    return new uPlot(
      {
        width: Math.max(300, this.home.clientWidth),
        height: 130,
        padding: [6, RIGHT, 0, 0],
        cursor: { y: false, drag: { x: false, y: false } },
        scales: { x: { time: false, range: [0, this.run.end / 1e6] }, y: { distr: distribution, range: distribution === 3 ? [1, most] : [0, most] } },
        axes: [
          { ...axis, size: 22, values: (_, ticks) => ticks.map((tick) => `${tick} s`) },
          distribution === 3 ? { ...axis, size: LEFT, gap: 6, splits: () => [1, 10, 100, 1000, 10000] } : { ...axis, size: LEFT, gap: 6 },
        ],
        series: [{ label: " ", value: (_, time) => (time === null ? "" : `at ${time} s`) }, ...series],
        hooks: { drawClear: [(plot) => this.bands(plot, ink("--band"))], draw: [(plot) => this.now(plot, ink("--bad"))] },
      },
      /** @type {any} */ (data),
      home,
    );
  }

  /** @param {uPlot} plot @param {string} paint */
  bands(plot, paint) {
    plot.ctx.fillStyle = paint;
    for (const { from, to } of this.run.faults) {
      const x = plot.valToPos(from / 1e6, "x", true);
      plot.ctx.fillRect(x, plot.bbox.top, Math.max(1, plot.valToPos(to / 1e6, "x", true) - x), plot.bbox.height);
    }
  }

  /** @param {uPlot} plot @param {string} paint */
  now(plot, paint) {
    plot.ctx.fillStyle = paint;
    plot.ctx.fillRect(plot.valToPos(this.moment.time / 1e6, "x", true), plot.bbox.top, devicePixelRatio, plot.bbox.height);
  }
}

/** The most points in a row at which nothing was acknowledged, between the first and the last at which something was. @param {number[]} counts */
function longestPause(counts) {
  let [longest, since] = [0, -1];
  counts.forEach((count, place) => {
    if (count === 0) return;
    if (since >= 0) longest = Math.max(longest, place - since - 1);
    since = place;
  });
  return longest;
}
