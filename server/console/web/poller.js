/**
 * Repeats an asynchronous task, with a pause between runs. Runs never overlap, so a slow node gets
 * fewer requests, and a hidden tab sends none. The task must handle its own errors.
 */
export class Poller {
  #task;
  #pauseMs;
  #timer;
  #started = false;
  #running = false;
  #runAgain = false;

  constructor(task, pauseMs) {
    this.#task = task;
    this.#pauseMs = pauseMs;
  }

  start() {
    this.#started = true;
    document.addEventListener('visibilitychange', this.refresh);
    this.refresh();
  }

  /** Starts no further runs. A run in progress continues. */
  stop() {
    this.#started = false;
    document.removeEventListener('visibilitychange', this.refresh);
    clearTimeout(this.#timer);
  }

  /** Runs the task now, or as soon as the current run has finished. */
  refresh = async () => {
    clearTimeout(this.#timer);
    this.#runAgain = this.#running;
    if (!this.#started || this.#running || document.hidden) return;
    this.#running = true;
    try {
      await this.#task();
    } finally {
      this.#running = false;
      if (this.#started) this.#timer = setTimeout(this.refresh, this.#runAgain ? 0 : this.#pauseMs);
    }
  };
}
