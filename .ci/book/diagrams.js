// Draws the `mermaid` code blocks. The library is large, so only pages with a diagram load it.
(() => {
  const blocks = document.querySelectorAll("code.language-mermaid");
  if (blocks.length === 0) return;
  const script = document.createElement("script");
  script.src = new URL("mermaid.js", document.currentScript.src).href;
  script.onload = async () => {
    window.mermaid.initialize({ startOnLoad: false, theme: "neutral", flowchart: { wrappingWidth: 280 } });
    for (const [index, block] of blocks.entries()) {
      const diagram = document.createElement("div");
      diagram.className = "diagram";
      diagram.innerHTML = (await window.mermaid.render(`diagram-${index}`, block.textContent)).svg;
      block.parentElement.replaceWith(diagram);
    }
    // The diagrams have moved the section that a link pointed to.
    document.querySelector(":target")?.scrollIntoView();
  };
  document.head.append(script);
})();
