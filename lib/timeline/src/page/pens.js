// Two pens with the same methods, so that the same code draws on the screen and into a file.

const FONT = "11px system-ui, sans-serif";
/** The colours of the current theme, by their names in the style sheet. */
const colours = {};

class CanvasPen {
  opacity = 1;

  constructor(canvas, height) {
    const scale = devicePixelRatio;
    canvas.style.height = `${height}px`;
    this.width = canvas.clientWidth;
    [canvas.width, canvas.height] = [this.width * scale, height * scale];
    this.context = canvas.getContext("2d");
    this.context.scale(scale, scale);
    this.context.font = FONT;
  }

  use(colour, opacity = 1) {
    const { context } = this;
    if (colour !== this.colour) context.fillStyle = context.strokeStyle = colours[colour];
    this.colour = colour;
    context.globalAlpha = this.opacity * opacity;
    return context;
  }

  box(x, y, width, height, colour, opacity) {
    this.use(colour, opacity).fillRect(x, y, width, height);
  }

  /** `points` is x, y, x, y and so on. */
  line(points, colour, width = 1, dashes = []) {
    const context = this.use(colour);
    context.lineWidth = width;
    context.setLineDash(dashes);
    context.beginPath();
    for (let at = 0; at < points.length; at += 2) context.lineTo(points[at], points[at + 1]);
    context.stroke();
  }

  dot(x, y, radius, colour) {
    const context = this.use(colour);
    context.beginPath();
    context.arc(x, y, radius, 0, 2 * Math.PI);
    context.fill();
  }

  text(x, y, text, colour) {
    this.use(colour).fillText(text, x, y + 4);
  }
}

class SvgPen {
  opacity = 1;

  constructor(width) {
    this.width = width;
    this.root = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    this.root.style.font = FONT;
  }

  add(tag, attributes, opacity = 1) {
    const element = document.createElementNS(this.root.namespaceURI, tag);
    for (const name in attributes) element.setAttribute(name, attributes[name]);
    element.setAttribute("opacity", this.opacity * opacity);
    return this.root.appendChild(element);
  }

  box(x, y, width, height, colour, opacity) {
    this.add("rect", { x, y, width, height, fill: colours[colour] }, opacity);
  }

  line(points, colour, width = 1, dashes = []) {
    const style = { "stroke-width": width, "stroke-dasharray": dashes.join() || "none" };
    this.add("polyline", { points, fill: "none", stroke: colours[colour], ...style });
  }

  dot(cx, cy, r, colour) {
    this.add("circle", { cx, cy, r, fill: colours[colour] });
  }

  text(x, y, text, colour) {
    // XML cannot contain control characters.
    const element = this.add("text", { x, y: y + 4, fill: colours[colour] });
    element.textContent = text.replace(/\p{Cc}/gu, "?");
  }

  finish(height) {
    this.root.setAttribute("viewBox", `0 0 ${this.width} ${height}`);
    return new XMLSerializer().serializeToString(this.root);
  }
}

const ruler = Object.assign(document.createElement("canvas").getContext("2d"), { font: FONT });
const widthOf = (text) => ruler.measureText(text).width;
