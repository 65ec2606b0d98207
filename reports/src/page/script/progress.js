// The pages of the course that a learner has finished. Only the browser knows them.
{
  const KEY = "trial.course.finished";
  /** @returns {string[]} */
  const finished = () => {
    try {
      return localStorage.getItem(KEY)?.split(" ") ?? [];
    } catch {
      return [];
    }
  };
  addEventListener("finished", () => {
    const own = document.querySelector("main")?.dataset.page;
    try {
      if (own) localStorage.setItem(KEY, [...new Set([...finished(), own])].join(" "));
    } catch {
      // The course also works in a browser that refuses to store anything.
    }
  });
  // Also when Back restores the index from the browser's cache.
  addEventListener("pageshow", () => {
    const links = /** @type {HTMLAnchorElement[]} */ ([...document.querySelectorAll(".lessons a")]);
    const done = links.filter((link) => finished().includes(link.dataset.page ?? ""));
    for (const link of done) link.classList.add("finished");
    const [resume, next] = [document.getElementById("resume"), links.slice(links.indexOf(done[done.length - 1]) + 1)[0]];
    if (resume && next && done.length > 0) Object.assign(resume, { href: next.href, textContent: `Continue: ${next.textContent}` });
  });
}
