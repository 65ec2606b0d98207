// The moment that the whole page shows. Two runs side by side share one.

class Moment {
  constructor() {
    this.time = 0;
    /** The event that was chosen, if one was. @type {{trace: Trace, place: number} | null} */
    this.event = null;
    /** @type {(() => void)[]} */
    this.listeners = [];
  }

  /** @param {() => void} listener */
  follow(listener) {
    this.listeners.push(listener);
  }

  notify() {
    for (const listener of this.listeners) listener();
  }

  /** @param {number} time */
  goTo(time) {
    this.time = time;
    this.event = null;
    this.notify();
  }

  /** @param {Trace} trace @param {number} place */
  choose(trace, place) {
    this.time = trace.time[place];
    this.event = { trace, place };
    this.notify();
  }
}
