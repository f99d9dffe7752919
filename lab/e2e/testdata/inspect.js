// Runs at the start of a page. After loading, an element with the id "inspected" has a JSON list of problems.
(() => {
  const problems = [];
  addEventListener("error", e => problems.push("script error: " + e.message));
  // The page has a policy that forbids to load anything.
  addEventListener("securitypolicyviolation", e => problems.push("loads " + e.blockedURI));

  // findOverflow checks the boxes around a text, up to the first one that scrolls.
  const findOverflow = node => {
    const range = document.createRange();
    range.selectNodeContents(node);
    if (range.getClientRects().length === 0) return; // not shown
    const text = range.getBoundingClientRect();
    for (let element = node.parentElement; element !== document.documentElement; element = element.parentElement) {
      const style = getComputedStyle(element);
      if (style.overflowX === "auto" || style.overflowX === "scroll") return;
      if (style.display === "inline" && element.localName !== "svg") continue;
      const box = element.getBoundingClientRect();
      if (text.left < box.left - 1 || text.right > box.right + 1) {
        problems.push(`${JSON.stringify(node.data.trim())} overflows <${element.localName}>`);
        return;
      }
    }
  };

  // readColour returns red, green, blue and opacity, from 0 to 1.
  const readColour = text => {
    const [r, g, b, a = 1] = text.match(/[\d.]+/g).map(Number);
    return [r / 255, g / 255, b / 255, a];
  };

  // luminance is the relative luminance of WCAG 2.2.
  const luminance = colour => {
    const [r, g, b] = colour.map(v => v <= .04045 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4);
    return .2126 * r + .7152 * g + .0722 * b;
  };

  // findFaintText checks that a text can be read on its background (WCAG 2.2, criterion 1.4.3).
  const findFaintText = node => {
    const style = getComputedStyle(node.parentElement);
    if (node.parentElement.closest("svg")) return; // what lies behind it is not known
    let behind = null;
    for (let element = node.parentElement; element && !behind; element = element.parentElement) {
      const colour = readColour(getComputedStyle(element).backgroundColor);
      if (colour[3] === 1) behind = colour;
    }
    const [light, dark] = [luminance(readColour(style.color)), luminance(behind ?? [1, 1, 1])].sort((a, b) => b - a);
    const contrast = (light + .05) / (dark + .05);
    const size = parseFloat(style.fontSize);
    const wanted = size >= 24 || size >= 18.66 && style.fontWeight >= 700 ? 3 : 4.5;
    if (contrast < wanted) problems.push(`${JSON.stringify(node.data.trim())} has a contrast of ${contrast.toFixed(2)}, want ${wanted}`);
  };

  addEventListener("load", () => {
    const page = document.documentElement;
    if (page.scrollWidth > page.clientWidth) problems.push(`${page.scrollWidth} pixels wide, wider than the window (${page.clientWidth})`);
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    while (texts.nextNode()) {
      const node = texts.currentNode;
      if (!node.data.trim() || node.parentElement.closest("script, style, title")) continue;
      findOverflow(node);
      findFaintText(node);
    }
    const result = document.createElement("pre");
    result.id = "inspected";
    result.textContent = JSON.stringify(problems);
    document.body.append(result);
  });
})();
