// What the pages need beyond HTML and htmx.
;(() => {
  "use strict";
  const root = document.documentElement;
  const all = (selector, within = document) => [...within.querySelectorAll(selector)];
  const on = (name, listener) => document.addEventListener(name, listener);

  // The server counts in "try" how often it had a request repeated. Refreshes and reloads start from zero.
  const address = new URL(location.href);
  if (address.searchParams.has("try")) {
    address.searchParams.delete("try");
    history.replaceState(null, "", address);
  }

  // A browser may forbid storage. The theme then follows the system, and times are in UTC.
  const stored = (use) => {
    try {
      return use(localStorage);
    } catch {
      return null;
    }
  };
  root.dataset.theme = stored((s) => s.getItem("theme")) ?? "system";

  function switchTheme() {
    const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    const current = root.dataset.theme === "system" ? system : root.dataset.theme;
    const next = current === "dark" ? "light" : "dark";
    root.dataset.theme = next === system ? "system" : next;
    stored((s) => s.setItem("theme", root.dataset.theme));
  }

  let localTime = stored((s) => s.getItem("zone")) === "local";
  const showTimes = () => window.timeZone.show(localTime);
  on("htmx:afterSwap", showTimes);
  on("submit", (e) => {
    if (localTime) window.timeZone.addLocalZone(e.target);
  });

  function switchZone() {
    localTime = !localTime;
    stored((s) => s.setItem("zone", localTime ? "local" : "utc"));
    showTimes();
    showFreshness();
  }

  // Live regions. One whose refresh fails is greyed out, and a banner says how old it is.
  const loaded = new Date();
  const updated = new Map(); // by id
  const failed = new Map(); // by id: why
  let paused = false;

  function showFreshness() {
    const regions = all("[data-live]");
    const stale = regions.filter((r) => paused || failed.has(r.id));
    const oldest = new Date(Math.min(...stale.map((r) => updated.get(r.id) ?? loaded)));
    const why = paused ? "Updates are paused." : stale.length > 0 && failed.get(stale[0].id);
    const text = stale.length === 0 ? "" : `Not current: this page shows the state at ${window.timeZone.format(oldest, "15:04:05 UTC", localTime)}. ${why}`;
    const banner = document.getElementById("stale");
    if (banner.textContent !== text) banner.textContent = text;
    banner.hidden = text === "";
    banner.className = paused ? "notice warn" : "notice bad";
    for (const r of regions) r.classList.toggle("stale", failed.has(r.id));

    const button = document.getElementById("updates");
    button.hidden = regions.length === 0;
    button.textContent = paused ? "Paused" : stale.length > 0 ? "Offline" : "Live";
    button.dataset.state = button.textContent.toLowerCase();
  }

  function refresh() {
    htmx.trigger(document.body, "refresh");
    showFreshness();
  }

  function fail(region, why) {
    if (region.matches("[data-live]")) {
      failed.set(region.id, why);
      showFreshness();
      return;
    }
    const element = (tag, className, textContent) => Object.assign(document.createElement(tag), { className, textContent });
    const state = element("div", "state bad", "");
    const retry = element("button", "", "Try again");
    retry.addEventListener("click", () => location.reload());
    state.role = "alert";
    state.append(element("p", "title", "This could not be loaded"), element("p", "cause", why), retry);
    region.replaceChildren(state);
  }

  const unreachable = "The scheduler does not answer. Check that the process is running.";
  on("htmx:sendError", (e) => fail(e.target, unreachable));
  on("htmx:timeout", (e) => fail(e.target, unreachable));
  on("htmx:beforeRequest", (e) => {
    if (e.target.matches("[data-live]") && (paused || document.hidden)) e.preventDefault();
  });
  on("htmx:beforeSwap", (e) => {
    const { xhr, target } = e.detail;
    const page = new DOMParser().parseFromString(xhr.responseText, "text/html");
    // A proxy's page, or the console's error page, does not have the region.
    e.detail.shouldSwap = page.getElementById(target.id) !== null;
    if (!e.detail.shouldSwap) {
      fail(target, page.querySelector("[data-problem] .cause")?.textContent ?? `The server answered with status ${xhr.status}. Check that the process is running.`);
      return;
    }
    e.detail.isError = false;
    failed.delete(target.id);
    updated.set(target.id, new Date());
  });
  on("htmx:afterSettle", showFreshness);
  on("visibilitychange", () => {
    if (document.hidden) return;
    for (const r of all("[data-live]")) {
      if (Date.now() - (updated.get(r.id) ?? loaded) > 15000 && !failed.has(r.id)) failed.set(r.id, "Updating.");
    }
    refresh();
  });

  // A refresh keeps what the operator opened or ticked.
  Idiomorph.defaults.ignoreActiveValue = true;
  Idiomorph.defaults.callbacks.beforeAttributeUpdated = (name, node) => !(name === "checked" || (name === "open" && node.matches("details")));

  on("click", (e) => {
    for (const picker of all(".picker[open]")) picker.open = picker.contains(e.target);
    if (e.target.closest("#theme")) switchTheme();
    if (e.target.closest("#time-zone")) switchZone();
    if (e.target.closest("#updates")) {
      paused = !paused;
      refresh();
    }
  });

  // A checkbox with data-all="NAME" ticks the checkboxes of that name.
  on("change", (e) => {
    const name = e.target.dataset?.all;
    for (const box of name ? all("input[type=checkbox]").filter((b) => b.name === name) : []) box.checked = e.target.checked;
    // An element with data-ticked="NAME" says how many of them are ticked, after its data-text.
    for (const label of all("[data-ticked]")) {
      const n = all("input[type=checkbox]:checked").filter((b) => b.name === label.dataset.ticked).length;
      label.textContent = `${label.dataset.text ?? ""} ${n ? `(${n})` : ""}`.trim();
    }
  });

  // An element with data-limit="ID" says "5 of " while that input has a number below its data-of.
  on("input", (e) => {
    for (const label of all("[data-limit]").filter((l) => l.dataset.limit === e.target.id)) {
      const n = /^\s*\+?\d+\s*$/.test(e.target.value) ? Number(e.target.value) : 0;
      label.textContent = n > 0 && n < Number(label.dataset.of) ? `${n.toLocaleString("en")} of ` : "";
    }
  });

  // A link with data-with-input opens another preview of the page's form, with what was typed into it.
  on("input", (e) => {
    if (!e.target.closest("form[method=post]")) return;
    for (const link of all("a[data-with-input]")) {
      const to = new URL(link.href);
      to.searchParams.set(e.target.name, e.target.value);
      link.href = to;
    }
  });

  // The stylesheet hides the preview that follows a changed form with data-previewed, and so its confirmation.
  on("input", (e) => e.target.closest("form[data-previewed]")?.classList.add("changed"));

  // Pages are not cached, and a browser does not repeat a post. So on leaving the answer to a form, its history entry gets the URL
  // of that form, for Back to show.
  function leave() {
    if (!("posted" in document.body.dataset) || !document.referrer.startsWith(location.origin + "/")) return;
    history.replaceState(null, "", document.referrer);
  }
  on("submit", leave);
  on("click", (e) => e.target.closest("a[href]") && leave());

  // A form with data-keep="URL" has its input again after Back: the history entry gets the input and the URL of the empty form.
  const keptFields = (form) => [...form.elements].filter((f) => f.matches("input, textarea") && !["csrf", "once"].includes(f.name));
  on("submit", (e) => {
    if (!e.target.dataset.keep) return;
    const kept = keptFields(e.target).map(({ name, value, checked }) => ({ name, value, checked }));
    history.replaceState({ kept }, "", e.target.dataset.keep);
  });
  function restoreInput() {
    for (const field of all("form[data-keep]").flatMap(keptFields)) {
      const isBox = field.type === "checkbox";
      const kept = history.state?.kept?.find((k) => k.name === field.name && (!isBox || k.value === field.value));
      if (kept) Object.assign(field, kept);
    }
  }

  on("keydown", (e) => {
    const picker = e.key === "Escape" && e.target.closest(".picker");
    if (picker) {
      picker.open = false;
      picker.querySelector("summary").focus();
    }
    const step = { ArrowLeft: -1, ArrowRight: 1 }[e.key];
    if (!step || !e.target.matches(".bar")) return;
    const bars = all(".bar[href]", e.target.parentNode);
    bars[bars.indexOf(e.target) + step]?.focus();
    e.preventDefault();
  });

  on("mouseover", (e) => {
    const time = e.target.closest?.("time");
    if (!time || time.title.includes("\n")) return;
    const local = new Date(time.dateTime);
    if (!isNaN(local)) time.title += "\n" + local.toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });
  });

  // The server also runs a form once. This only shows that it is working.
  on("submit", (e) => {
    if (e.target.method !== "post") return;
    if (e.target.ariaBusy === "true") e.preventDefault();
    e.target.ariaBusy = "true";
  });
  addEventListener("pageshow", (e) => {
    if (e.persisted) location.reload();
  });

  // The login link has the token in its fragment, which reaches no server log.
  function useLoginLink() {
    const form = document.getElementById("login");
    const token = new URLSearchParams(location.hash.slice(1)).get("token");
    if (!form || !token) return;
    history.replaceState(null, "", location.pathname + location.search);
    form.elements.token.value = token;
    form.submit();
  }
  addEventListener("hashchange", useLoginLink);
  on("DOMContentLoaded", () => {
    showTimes();
    showFreshness();
    restoreInput();
    useLoginLink();
  });
})();
