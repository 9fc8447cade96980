// SPDX-License-Identifier: Apache-2.0
// Drawing primitives in CSS pixels, with colors named as in the style sheet.

const darkScheme = matchMedia('(prefers-color-scheme: dark)');
const colors = new Map();
darkScheme.addEventListener('change', () => {
  colors.clear();
  update();
});

function colorOf(name) {
  if (!colors.has(name)) colors.set(name, getComputedStyle(document.body).getPropertyValue(`--${name}`));
  return colors.get(name);
}

// Maps a time range to the area right of the lane labels.
function scaleOf(range) {
  const right = byId('lanes').clientWidth;
  const left = right < 640 ? 68 : 124;
  const perPixel = spanOf(range) / Math.max(right - left, 1);
  return { left, right, perPixel, x: time => left + (time - range.from) / perPixel, time: x => range.from + (x - left) * perPixel };
}

const OUTLINES = {
  up: [[0, -1.1], [1.1, 0.9], [-1.1, 0.9]],
  down: [[0, 1.1], [1.1, -0.9], [-1.1, -0.9]],
  diamond: [[0, -1.2], [1.2, 0], [0, 1.2], [-1.2, 0]],
  square: [[-0.85, -0.85], [0.85, -0.85], [0.85, 0.85], [-0.85, 0.85]],
};

// Clears a canvas and draws one frame on it.
class Pen {
  constructor(id) {
    const canvas = byId(id);
    this.width = canvas.clientWidth;
    this.height = canvas.clientHeight;
    canvas.width = Math.round(this.width * devicePixelRatio);
    canvas.height = Math.round(this.height * devicePixelRatio);
    this.family = getComputedStyle(canvas).fontFamily;
    this.context = canvas.getContext('2d');
    this.context.scale(devicePixelRatio, devicePixelRatio);
    this.context.textBaseline = 'middle';
    this.font('11px');
  }

  font(style) {
    this.context.font = `${style} ${this.family}`;
    return this;
  }

  ink(color, alpha = 1, lineWidth = 1) {
    if (color !== this.color) this.context.fillStyle = this.context.strokeStyle = colorOf(color);
    this.color = color;
    this.context.globalAlpha = alpha;
    this.context.lineWidth = lineWidth;
    return this;
  }

  rect(x, y, width, height) {
    this.context.fillRect(x, y, width, height);
  }

  // Returns the context, to fill or stroke. So does `path`.
  rounded(x, y, width, height) {
    this.context.beginPath();
    this.context.roundRect(x, y, width, height, 3);
    return this.context;
  }

  path(...points) {
    this.context.beginPath();
    for (const [x, y] of points) this.context.lineTo(x, y);
    return this.context;
  }

  glyph(shape, x, y, radius) {
    if (OUTLINES[shape]) this.path(...OUTLINES[shape].map(([dx, dy]) => [x + dx * radius, y + dy * radius]));
    else this.path().arc(x, y, radius, 0, 2 * Math.PI);
    this.context.fill();
  }

  arrowhead(x, y, angle, size) {
    const corner = turn => [x - size * Math.cos(angle + turn), y - size * Math.sin(angle + turn)];
    this.path([x, y], corner(0.42), corner(-0.42)).fill();
  }

  measure(text) {
    return this.context.measureText(text).width;
  }

  // Shortens text to a width. Returns '' if too little of it would remain.
  fit(text, width) {
    if (width < 12) return '';
    let fitted = truncate(text, 80);
    for (let length = Math.floor(fitted.length * width / this.measure(fitted)); this.measure(fitted) > width; length--) {
      if (length < 6) return '';
      fitted = truncate(text, length);
    }
    return fitted;
  }

  text(text, x, y) {
    this.context.fillText(text, x, y + 0.5);
  }

  // Text that stays legible on top of lines.
  label(text, x, y, color, alpha = 1) {
    if (!text) return;
    this.ink('card', 0.85 * alpha).rounded(x - 2, y - 6, this.measure(text) + 4, 13).fill();
    this.ink(color, alpha).text(text, x, y);
  }
}
