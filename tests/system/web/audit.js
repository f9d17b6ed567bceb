// SPDX-License-Identifier: Apache-2.0
// Runs in the page, and gives a list of what is wrong with it as it is drawn now.
(() => {
  const faults = [];
  const blame = (what, element) => faults.push(`${what}: ${element.outerHTML.slice(0, 160)}`);
  const channels = (colour) => colour.match(/[\d.]+/g).map(Number);
  const luminance = (colour) => {
    const linear = (v) => (v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4);
    const [red, green, blue] = channels(colour).map((v) => linear(v / 255));
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
  };
  const ground = (element) => {
    const colour = getComputedStyle(element).backgroundColor;
    return channels(colour)[3] === 0 ? ground(element.parentElement) : colour;
  };

  for (const element of document.querySelectorAll("#app *")) {
    if (!element.checkVisibility()) continue;
    const style = getComputedStyle(element);
    if (style.opacity !== "1") blame("opacity hides its contrast from this test", element);
    if ([...element.childNodes].some((node) => node.nodeType === 3 && node.data.trim())) {
      const [low, high] = [style.color, ground(element)].map(luminance).sort((a, b) => a - b);
      const contrast = (high + 0.05) / (low + 0.05);
      if (contrast < 4.5) blame(`contrast ${contrast.toFixed(2)}`, element);
    }
    const box = element.getBoundingClientRect();
    const frame = element.parentElement.closest(".card, .tile, body").getBoundingClientRect();
    const isCut = element.parentElement.closest(".canvas"); // the plots clip their labels
    if (!isCut && box.width > 0 && box.right > frame.right + 0.5) blame("overflow", element);
    if (element.matches("img, svg, canvas, progress, [role=img]")) {
      const name = element.alt || element.closest("[aria-label]")?.getAttribute("aria-label");
      if (!name) blame("no name", element);
    }
    if (element.matches("[onerror], script, [src='x']")) blame("a name became HTML", element);
  }
  if (document.documentElement.scrollWidth > innerWidth) faults.push("the page is too wide");
  const leak = document.body.innerText.match(/.{0,30}\b(undefined|NaN|null|false|\[object).{0,30}/);
  if (leak) faults.push(`a value is missing: ${leak[0]}`);
  if (/[\p{Cc}\p{Bidi_Control}\p{Co}]/u.test(document.getElementById("app").textContent)) {
    faults.push("a control character is not escaped");
  }
  return faults;
})();
