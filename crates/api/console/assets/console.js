// Live updates, keyboard shortcuts and themes. Every page also works without this script.
"use strict";

/** Minimum pause between updates. A slow page pauses for as long as its last update took. */
const PAUSE_MS = 250;
/** The master sends an event every second. */
const SILENCE_MS = 4000;
const RETRY_MS = 1000;
const FETCH_TIMEOUT_MS = 20000;
/** How long the master must be lost before the page moves to another. */
const FAILOVER_MS = 2000;

/** Room in an encoded form for the value of the button that submits it. */
const BUTTON_BYTES = 100;

const root = document.documentElement;
const $ = (selector, parent = document) => parent.querySelector(selector);
const $$ = (selector, parent = document) => [...parent.querySelectorAll(selector)];
const now = () => performance.now();

root.classList.add("script");
try {
  if (localStorage.theme) root.dataset.theme = localStorage.theme;
} catch {
  // Storage is disabled, so the system's theme applies.
}

/** Makes `node` equal to `next`, keeping the nodes, and with them focus and selection, where it can. */
function patch(node, next) {
  if (node.isEqualNode(next)) return;
  if (node.nodeType !== Node.ELEMENT_NODE) return void (node.nodeValue = next.nodeValue);
  const isFocused = node === document.activeElement;
  if (isFocused && node.matches("input, select, textarea")) return;
  const isUsers = (name) => name === "open" && node.matches("details");
  for (const { name } of [...node.attributes]) {
    if (!next.hasAttribute(name) && !isUsers(name)) node.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (node.getAttribute(name) !== value && !isUsers(name)) node.setAttribute(name, value);
  }
  let current = node.firstChild;
  for (const child of [...next.childNodes]) {
    const keyed = child.id && document.getElementById(child.id);
    const match = child.id ? keyed?.parentNode === node && keyed : !current?.id && current;
    if (!match || match.nodeName !== child.nodeName) {
      node.insertBefore(child, current);
      continue;
    }
    while (current && current !== match) current = remove(current);
    patch(match, child);
    current = match.nextSibling;
  }
  while (current) current = remove(current);
}

/** Removes a node and returns its next sibling. */
function remove(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

function scrollToEnd(elements) {
  for (const element of elements) element.scrollTop = element.scrollHeight;
}

/** Fetches the current page. XMLHttpRequest parses it without passing a string to a DOM sink. */
function fetchPage(url) {
  return new Promise((resolve) => {
    const request = new XMLHttpRequest();
    request.open("GET", url);
    request.responseType = "document";
    request.timeout = FETCH_TIMEOUT_MS;
    request.setRequestHeader("Barque-Refresh", "1");
    request.onloadend = () => resolve(request);
    request.send();
  });
}

const live = {
  source: null,
  isPaused: false,
  isFetching: false,
  /** The state has changed. */
  isStale: false,
  /** The user has changed a filter. */
  isRequested: false,
  heardAt: 0,
  updatedAt: 0,
  notBefore: 0,
  reconnectAt: 0,
  probeAt: 0,
  lostAt: null,

  tick() {
    const maxAge = Number($("main").dataset.refreshMs);
    const isLive = maxAge > 0 && !this.isPaused && !document.hidden;
    // Browsers allow only six HTTP/1.1 connections to a host, so hidden tabs release theirs.
    if (!isLive) this.disconnect();
    else if (!this.source && now() >= this.reconnectAt) this.connect();
    else if (this.source?.readyState === EventSource.OPEN && now() - this.heardAt > SILENCE_MS) this.suspect();
    const isDue = this.isStale || this.lostAt !== null || now() - this.updatedAt >= maxAge;
    if (!this.isFetching && (this.isRequested || (isLive && isDue && now() >= this.notBefore))) this.update();
    if (isLive && this.lostAt !== null && now() >= this.probeAt) this.failOver();
    this.show(maxAge > 0);
  },

  connect() {
    this.heardAt = now();
    this.source = new EventSource("/ui/changes");
    this.source.onmessage = ({ data }) => {
      this.heardAt = now();
      this.isStale ||= data === "change";
      this.tick();
    };
    // The next update shows whether the master is lost or has only refused the stream.
    this.source.onerror = () => {
      this.disconnect();
      this.isStale = true;
      this.reconnectAt = now() + RETRY_MS;
    };
  },

  disconnect() {
    this.source?.close();
    this.source = null;
  },

  /** A master that is frozen or cut off closes no connection. */
  suspect() {
    this.disconnect();
    this.setLost(true);
  },

  setLost(isLost) {
    if (isLost && this.lostAt === null) this.probeAt = now() + FAILOVER_MS;
    this.lostAt = isLost ? (this.lostAt ?? now()) : null;
  },

  async update() {
    const [url, startedAt] = [location.href, now()];
    this.isFetching = true;
    this.isStale = this.isRequested = false;
    const { status, response } = await fetchPage(url);
    this.isFetching = false;
    const next = response && $("main[data-refresh-ms]", response);
    const isUpgraded = next && $("script", response).src !== $("script").src;
    if (status === 401 || isUpgraded) return location.reload();
    this.setLost(!next);
    this.updatedAt = now();
    this.notBefore = now() + (next ? Math.min(Math.max(PAUSE_MS, now() - startedAt), 2000) : RETRY_MS);
    if (next && url === location.href) {
      const isAtEnd = (box) => box.scrollHeight - box.scrollTop - box.clientHeight < 30;
      const scrolledUp = $$("[data-follow]").filter((box) => !isAtEnd(box));
      patch($("main"), next);
      scrollToEnd($$("[data-follow]").filter((box) => !scrolledUp.includes(box)));
    }
  },

  /** Moves to a master that responds under the same host name, for which the browser has the session cookie. */
  failOver() {
    this.probeAt = now() + FAILOVER_MS;
    for (const link of $$("[data-peer]")) {
      link.href = `//${link.dataset.peer}${location.pathname}${location.search}`;
      if (link.hostname !== location.hostname) continue;
      const options = { mode: "no-cors", cache: "no-store", signal: AbortSignal.timeout(FAILOVER_MS) };
      const move = () => this.lostAt !== null && location.replace(link.href);
      fetch(`${link.origin}/readyz`, options).then(move, () => {});
    }
  },

  show(isLivePage) {
    const isLost = this.lostAt !== null;
    const [tone, label] = isLost ? ["bad", "Offline"] : this.isPaused ? ["neutral", "Paused"] : ["good", "Live"];
    const badge = $("#live");
    if (badge.textContent === label && badge.hidden !== isLivePage) return;
    Object.assign(badge, { className: `badge ${tone}`, textContent: label, hidden: !isLivePage });
    $("#lost").hidden = !isLost;
    root.classList.toggle("lost", isLost);
  },
};

function applyFilter(form) {
  const fields = [...new FormData(form)].filter(([, value]) => value !== "");
  const query = new URLSearchParams(fields).toString();
  history.replaceState(null, "", form.getAttribute("action") + (query && `?${query}`));
  live.isRequested = true;
}

/** Renders a confirmation page again for the value of its input, so that its command stays accurate. */
function preview({ name, value }) {
  const url = new URL(location.href);
  url.searchParams.set(name, value);
  history.replaceState(null, "", url);
  live.isRequested = true;
}

/** Holds back a form that the master would discard with what was typed. `maxlength` would silently cut pasted text. */
function checkSize(form) {
  const bytesMax = Number(form.dataset.bytesMax);
  const encoded = new URLSearchParams(new FormData(form)).toString().replaceAll("%0A", "%0D%0A");
  const fields = $$("input, textarea", form);
  for (const field of fields) field.setCustomValidity("");
  if (encoded.length + BUTTON_BYTES <= bytesMax) return;

  const longest = fields.reduce((found, field) => (field.value.length > found.value.length ? field : found));
  longest.setCustomValidity(`The form is larger than ${bytesMax / 1024} KiB. Shorten this text.`);
}

function toggleTheme() {
  const isDark = (root.dataset.theme ?? (matchMedia("(prefers-color-scheme: dark)").matches && "dark")) === "dark";
  root.dataset.theme = isDark ? "light" : "dark";
  localStorage.theme = root.dataset.theme;
}

async function copy(button) {
  getSelection().selectAllChildren(button.previousElementSibling);
  // The clipboard is available only to HTTPS and loopback origins. Elsewhere the text stays selected.
  if (!navigator.clipboard) return;
  await navigator.clipboard.writeText(button.previousElementSibling.textContent);
  button.textContent = "Copied";
}

function focusRow(step) {
  const links = $$("main tbody tr, main [data-row]").map((row) => $("a", row)).filter(Boolean);
  const index = links.findIndex((link) => link.closest("tr, [data-row]").contains(document.activeElement));
  links[Math.min(Math.max(index + step, 0), links.length - 1)]?.focus();
}

const SHORTCUTS = {
  "/": () => $("main input[type=search]")?.focus(),
  "?": () => $("#keys").showModal(),
  "[": () => $("main a[rel=prev]")?.click(),
  "]": () => $("main a[rel=next]")?.click(),
  j: () => focusRow(1),
  k: () => focusRow(-1),
  p: () => $("#live").click(),
};

let previousKey;
function onKey(event) {
  const { key, target } = event;
  if (target.matches("input, select, textarea")) return void (key === "Escape" && target.blur());
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const link = previousKey === "g" && $$("nav [data-key]").find((entry) => entry.dataset.key === key);
  const action = link ? () => link.click() : SHORTCUTS[key];
  previousKey = key;
  if (!action) return;
  event.preventDefault();
  action();
}

/** Posts the token in the fragment, after removing it from the history. */
function signIn() {
  const form = $("#sign-in");
  if (location.pathname !== "/ui/sign-in" || location.hash.length < 2) return;
  form.elements.link.value = location.hash;
  history.replaceState(null, "", location.pathname);
  form.submit();
}

addEventListener("click", ({ target }) => target.matches("[data-copy]") && copy(target));

addEventListener("DOMContentLoaded", () => {
  if ($("#sign-in")) {
    addEventListener("hashchange", signIn);
    return signIn();
  }
  $("#theme").onclick = toggleTheme;
  $("#show-keys").onclick = SHORTCUTS["?"];
  $("#live").onclick = () => (live.isPaused = !live.isPaused);
  $("#menu").onclick = ({ target }) => (target.ariaExpanded = root.classList.toggle("menu-open"));
  addEventListener("keydown", onKey);
  addEventListener("input", ({ target }) => target.form?.matches(".filter") && applyFilter(target.form));
  addEventListener("input", ({ target }) => target.matches("[data-preview]") && preview(target));
  addEventListener("input", ({ target }) => target.form?.dataset.bytesMax && checkSize(target.form));
  addEventListener("pagehide", () => live.disconnect());
  scrollToEnd($$("[data-follow]"));
  $("[data-preview]")?.select();
  $("[aria-invalid=true]")?.focus();
  live.updatedAt = now();
  setInterval(() => live.tick(), 100);
});
