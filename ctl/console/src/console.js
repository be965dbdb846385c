// What pages cannot do without a script: stay current, copy, and follow keys and the slider.
"use strict";

const one = (selector) => document.querySelector(selector);
const all = (selector) => [...document.querySelectorAll(selector)];
const stops = () => all("main :is(a, button, input)");
let latest = 0;
let isPressed = false;

// Replaces the content by that of a new page, and keeps focus and scrolling.
async function load(url, isWanted = () => true) {
  const turn = ++latest;
  const text = await fetch(url).then((response) => response.text()).catch(() => "");
  const fresh = new DOMParser().parseFromString(text, "text/html");
  const main = fresh.querySelector("main");
  one("#offline").hidden = Boolean(main);
  if (!main || turn !== latest || !isWanted()) return;
  const focused = stops().find((stop) => stop === document.activeElement);
  const name = (stop) => stop.id || stop.closest("#map a")?.title.split(": ")[0] || stop.getAttribute("href") || stop.ariaLabel;
  const [scrolled, page] = [all(".scroll").map((part) => [part.scrollLeft, part.scrollTop]), [scrollX, scrollY]];
  one("main").replaceWith(main);
  document.title = fresh.title;
  all(".scroll").forEach((part, at) => part.scrollTo(...(scrolled[at] ?? [0, 0])));
  scrollTo(...page);
  if (focused) stops().find((stop) => name(stop) === name(focused))?.focus({ preventScroll: true });
}

// Nothing moves away from somebody who types, selects, or is about to click.
const isHeld = () =>
  one("#pause")?.ariaPressed === "true" || !getSelection().isCollapsed || one("#moment:focus, .live td a:is(:hover, :focus)");
const isIdle = () => !document.hidden && !isPressed && !isHeld();

function showPause() {
  const label = isHeld() ? "Paused" : "Pause";
  // A new text would end a selection that includes the button.
  if (one("#pause") && one("#pause").textContent !== label) one("#pause").textContent = label;
}
setInterval(showPause, 250);

function refreshLater() {
  setTimeout(async () => {
    if (one("main").dataset.refresh && isIdle()) await load(location.href, isIdle);
    refreshLater();
  }, 1000 * (one("main").dataset.refresh ?? 1));
}
refreshLater();

for (const kind of ["pointerdown", "pointerup", "pointercancel", "contextmenu"]) {
  addEventListener(kind, () => (isPressed = kind === "pointerdown"));
}

addEventListener("click", async ({ target }) => {
  if (target.id === "pause") {
    target.ariaPressed = String(target.ariaPressed !== "true");
    showPause();
  } else if (target.matches(".copy")) {
    await navigator.clipboard.writeText(target.previousElementSibling.textContent);
    target.textContent = "Copied";
    setTimeout(() => (target.textContent = "Copy"), 1500);
  }
});

addEventListener("input", ({ target }) => {
  if (target.id !== "slider") return;
  // In the zone of the pages, which need not be the browser's. Swedish dates look like theirs.
  const shifted = new Date(Number(target.value) + 1000 * target.dataset.offset);
  one("#moment").value = shifted.toLocaleString("sv", { timeZone: "UTC" });
});

addEventListener("change", ({ target }) => {
  if (target.id !== "slider") return;
  const url = target.value === target.max ? one("#now").href : `?${new URLSearchParams(new FormData(target.form))}`;
  history.replaceState(null, "", url);
  load(url);
});

for (const kind of ["pointerover", "focusin"]) {
  addEventListener(kind, ({ target }) => {
    if (target.matches?.("#map a")) one("#pointed").textContent = target.title;
  });
}

// Whoever zooms with a key stays in the map, at its first cell that is in use.
const focusMap = () => (one("#map a:not(.free, .withheld)") ?? one("#map a"))?.focus();
if (sessionStorage.zoomed) focusMap();
delete sessionStorage.zoomed;

addEventListener("keydown", (event) => {
  const { key, target } = event;
  if (["Enter", "-"].includes(key) && target.matches("#map a")) sessionStorage.zoomed = "yes";
  if (key === "Escape") target.blur();
  if (event.ctrlKey || event.metaKey || event.altKey || target.matches("input:not(#slider)")) return;
  const columns = Number(one("#map")?.dataset.columns);
  const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns }[key];
  const shortcut = key === "-" ? one(".zoom a:last-of-type") : one(`[aria-keyshortcuts="${CSS.escape(key)}"]`);
  if (step && target.matches("#map a")) {
    const cells = all("#map a");
    cells[cells.indexOf(target) + step]?.focus();
  } else if (key === "g") {
    focusMap();
  } else if (shortcut) {
    shortcut.focus();
    shortcut.id === "search" ? shortcut.select() : shortcut.click();
  } else {
    return;
  }
  event.preventDefault();
});
