// Shows a page's times in UTC or in the browser's time zone. The server writes UTC, and reads a time without a zone as UTC.
;window.timeZone = (() => {
  "use strict";
  const months = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec".split(" ");
  const pad = (n, width = 2) => String(n).padStart(width, "0");

  // The inputs accept an offset, so a time can be pasted into them. An abbreviation such as IST has several meanings.
  const offsetText = (minutes) => `${minutes < 0 ? "-" : "+"}${pad(Math.floor(Math.abs(minutes) / 60))}:${pad(Math.abs(minutes) % 60)}`;

  // format takes one of Go's time layouts. "UTC" in it stands for the zone.
  function format(date, layout, local) {
    const offset = local ? -Math.round(date.getTimezoneOffset()) : 0;
    const wall = new Date(date.getTime() + offset * 60000);
    const elements = {
      2006: pad(wall.getUTCFullYear(), 4),
      "01": pad(wall.getUTCMonth() + 1),
      Jan: months[wall.getUTCMonth()],
      "02": pad(wall.getUTCDate()),
      2: wall.getUTCDate(),
      15: pad(wall.getUTCHours()),
      "04": pad(wall.getUTCMinutes()),
      "05": pad(wall.getUTCSeconds()),
      UTC: local ? offsetText(offset) : "UTC",
    };
    return layout.replace(/2006|01|Jan|02|2|15|04|05|UTC/g, (element) => elements[element]);
  }

  function setText(element, text) {
    if (element.textContent !== text) element.textContent = text;
  }

  const localName = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

  // A date, a time of day or both, as the server reads them, without a zone.
  const withoutZone = /^(\d{4}-\d\d-\d\d|(\d{4}-\d\d-\d\d([Tt]| +))?\d\d?:\d\d(:\d\d([.,]\d+)?)?)$/;
  const lackingZone = (within) => [...within.querySelectorAll("input[data-time]")].filter((input) => withoutZone.test(input.value.trim()));

  const edited = new WeakSet();
  document.addEventListener("input", (e) => edited.add(e.target));
  // A value that the browser restores causes no input event.
  const isTyped = (input) => edited.has(input) || input.value !== input.defaultValue;

  // addLocalZone makes the server read a form's typed times in the browser's zone. A name, unlike an offset, follows daylight saving.
  function addLocalZone(form) {
    for (const input of lackingZone(form).filter(isTyped)) input.value = `${input.value.trim()} ${localName()}`;
  }

  // A time from a link is in UTC, although its label now names another zone.
  function markPrefilledTimes() {
    for (const input of lackingZone(document)) {
      if (!isTyped(input)) input.value = `${input.value.trim()} UTC`;
    }
  }

  function show(local) {
    if (local) markPrefilledTimes();
    for (const time of document.querySelectorAll("time[data-layout]")) {
      const date = new Date(time.dateTime);
      // A browser cannot read a year above 9999 in this form. That time stays in UTC, and says so.
      if (!isNaN(date)) setText(time, format(date, time.dataset.layout, local));
    }
    for (const bar of document.querySelectorAll(".bar[aria-label]")) {
      bar.setAttribute("aria-label", `${bar.querySelector(".period").textContent}: ${bar.querySelector("b").textContent}`);
    }
    const name = local ? localName() : "UTC";
    for (const element of document.querySelectorAll("[data-zone]")) setText(element, name);
    setText(document.getElementById("zone-choice"), local ? "Local" : "UTC");
    document.getElementById("zone-note").hidden = !local;
  }

  return { format, show, addLocalZone };
})();
