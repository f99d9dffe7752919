// The pages work without this script. It keeps them current, and draws curves that can be magnified.
'use strict';

const css = name => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
const colours = ['--accent', '--second', '--third', '--bad', '--good', '--warn', '--soft', '--text'];

let plots = []; // {node, chart, height, name, curves}

// The loss differs from step to step, so its mean over the last steps is drawn over it. The slider
// sets the weight of earlier steps.
const smoothed = 'loss';
const readWeight = () => +(localStorage.getItem('smoothing') ?? .8);

// smooth returns the exponential moving average, without a bias towards zero at the start (Kingma
// and Ba, "Adam", section 3).
function smooth(values, weight) {
  let sum = 0, share = 1;
  return values.map(v => {
    if (v == null) return null;
    sum = weight * sum + (1 - weight) * v;
    share *= weight;
    return sum / (1 - share);
  });
}

// On a logarithmic scale, an ordinary mean would draw one spike as a long slope.
function smoothLogarithms(values, weight) {
  const logarithms = values.map(v => v == null ? null : Math.log(v));
  return smooth(logarithms, weight).map(v => v == null ? null : Math.exp(v));
}

// The browser remembers the scale for each name of a curve. Until then, the server chooses it.
function isLogarithmic(name) {
  const chosen = localStorage.getItem(`log ${name}`);
  if (chosen != null) return chosen === 'true';
  return [...document.querySelectorAll('figure[data-log]')].some(f => f.dataset.curve === name);
}

// shareSteps gives all pictures the same range of steps, so that their events line up.
function shareSteps() {
  const ends = plots.flatMap(({curves: [steps]}) => steps.length ? [steps[0], steps.at(-1)] : []);
  const range = {min: Math.min(...ends), max: Math.max(...ends)};
  if (range.min < range.max) plots.forEach(p => p.chart.setScale('x', {...range}));
}

// arrange returns the data of a picture: the steps, the values of each curve, and their means.
function arrange(name, [steps, ...values]) {
  const weight = readWeight();
  if (isLogarithmic(name)) values = values.map(curve => curve.map(v => v > 0 ? v : null));
  const average = isLogarithmic(name) ? smoothLogarithms : smooth;
  return name === smoothed ? [steps, ...values, ...values.map(v => average(v, weight))] : [steps, ...values];
}

function addSlider(caption) {
  if (caption.querySelector('.smoothing')) return;
  const label = document.createElement('label');
  label.className = 'smoothing small soft';
  const slider = Object.assign(document.createElement('input'), {type: 'range', min: 0, max: .99, step: .01});
  slider.value = readWeight();
  slider.addEventListener('input', () => {
    localStorage.setItem('smoothing', slider.value);
    for (const p of plots) if (p.name === smoothed) p.chart.setData(arrange(p.name, p.curves), false);
  });
  label.append('smoothing', slider);
  caption.append(label);
}

function addScaleSwitch(caption, name) {
  if (caption.querySelector('.scale')) return;
  const label = Object.assign(document.createElement('label'), {className: 'scale small soft', title: 'Logarithmic scale, without values of 0 or less'});
  const box = Object.assign(document.createElement('input'), {type: 'checkbox', checked: isLogarithmic(name)});
  box.addEventListener('change', () => {
    localStorage.setItem(`log ${name}`, box.checked);
    drawPlots(new Map(plots.map(p => [p.name, p.curves])));
  });
  label.append(box, 'log');
  caption.append(label);
}

function formatTick(v) {
  if (v == null) return ''; // a line of a logarithmic scale without a label
  return v && Math.abs(v) < 1e-4 ? (+v.toPrecision(2)).toExponential() : v.toLocaleString('en', {maximumSignificantDigits: 4});
}

// Curves of one name share a picture. uPlot wants one list of steps for all of them. shown has
// the curves that have grown since the page was loaded.
function drawPlots(shown = new Map()) {
  const source = document.getElementById('curves');
  plots.forEach(p => p.chart.destroy());
  plots = [];
  if (!source || !window.uPlot) return;
  const {curves, marks} = JSON.parse(source.textContent);
  for (const figure of document.querySelectorAll('figure[data-curve]')) {
    const own = (curves ?? []).filter(c => c.name === figure.dataset.curve);
    if (!own.length) continue;
    const node = figure.querySelector('.plot');
    const height = figure.classList.contains('wide') ? 240 : 190;
    const name = figure.dataset.curve;
    const joined = shown.get(name) ?? uPlot.join(own.map(c => [c.steps, c.values]));
    const series = own.map((c, i) => ({stroke: css(colours[i]), width: 1.8, spanGaps: true, points: {show: c.steps.length <= 30}}));
    if (name === smoothed) {
      series.push(...series.map(s => ({...s, width: 2.2, points: {show: false}})));
      series.slice(0, own.length).forEach(s => Object.assign(s, {width: 1.2, alpha: .35}));
      addSlider(figure.querySelector('figcaption'));
    }
    addScaleSwitch(figure.querySelector('figcaption'), name);
    node.replaceChildren();
    node.classList.add('drawn');
    const axis = {stroke: css('--soft'), grid: {stroke: css('--faint'), width: 1}, ticks: {show: false}, font: '11px system-ui, sans-serif'};
    const reading = figure.querySelector('.reading');
    reading.textContent = '';
    const chart = new uPlot({
      width: node.clientWidth, height, scales: {x: {time: false, range: (_, min, max) => min < max ? [min, max] : [min - 1, max + 1]}, y: {distr: isLogarithmic(name) ? 3 : 1}}, legend: {show: false}, padding: [8, 18, 0, 0],
      cursor: {sync: {key: 'steps'}, points: {size: 6}}, series: [{}, ...series],
      axes: [{...axis, grid: {show: false}, size: 26}, {...axis, size: 52, values: (_, ticks) => ticks.map(formatTick)}],
      hooks: {draw: [u => drawMarks(u, marks ?? [])], setCursor: [u => { reading.textContent = describeCursor(u, own.length); }]},
    }, arrange(name, joined), node);
    chart.over.addEventListener('dblclick', shareSteps);
    plots.push({node, chart, height, name, curves: joined});
  }
  shareSteps();
}

// describeCursor returns the step under the mouse, and the values there.
function describeCursor(u, curves) {
  const i = u.cursor.idx;
  if (i == null) return '';
  const values = u.data.slice(1, 1 + curves).map(c => c[i]).filter(v => v != null).map(v => +v.toPrecision(5));
  return `step ${u.data[0][i].toLocaleString('en')}: ${values.join(', ')}`;
}

// A generation of the gang is a dotted line, one after a fault a red line.
function drawMarks(u, marks) {
  const c = u.ctx, {left, top, width, height} = u.bbox;
  c.save();
  for (const m of marks) {
    const x = Math.round(u.valToPos(m.step, 'x', true)) + .5;
    if (x < left || x > left + width) continue;
    c.beginPath();
    c.strokeStyle = css(m.fault ? '--bad' : '--soft');
    c.globalAlpha = .55;
    c.setLineDash(m.fault ? [] : [3, 4]);
    c.moveTo(x, top);
    c.lineTo(x, top + height);
    c.stroke();
  }
  c.restore();
}

function addPoint(point) {
  for (const p of plots) {
    const [steps, values] = p.curves;
    if (!(p.name in point) || steps.length && steps[steps.length - 1] >= point.step) continue;
    p.curves = [[...steps, point.step], [...values, point[p.name]]];
    p.chart.setData(arrange(p.name, p.curves));
  }
  shareSteps();
}

// replacePart puts a new version of a part of the page in the place of the old one.
function replacePart(html) {
  const part = new DOMParser().parseFromString(html, 'text/html').body.firstElementChild;
  const old = part && document.getElementById(part.id);
  if (!old || old.contains(document.activeElement) && document.activeElement.matches('button, input')) return;
  const scrolled = old.querySelector('.history')?.scrollTop;
  const chosen = new Set([...old.querySelectorAll('input:checked')].map(i => i.value));
  part.querySelectorAll('input').forEach(i => { i.checked = chosen.has(i.value); });
  old.replaceWith(part);
  if (scrolled) part.querySelector('.history').scrollTop = scrolled;
}

async function reloadPage() {
  clearTimeout(retry);
  const text = await fetch(location.href, {headers: {Accept: 'text/html'}}).then(a => a.ok ? a.text() : '').catch(() => '');
  const main = new DOMParser().parseFromString(text, 'text/html').querySelector('main');
  if (!main) return reloadLater();
  document.body.classList.remove('lost');
  document.querySelector('main').replaceWith(main);
  drawPlots();
  follow();
}

// A browser connects again after a broken connection, but gives up after an answer such as the 502
// of a proxy whose server restarts.
let retry;
function reloadLater() {
  document.body.classList.add('lost');
  clearTimeout(retry);
  if (!document.hidden) retry = setTimeout(reloadPage, 3000);
}

// A page has one stream, and none while nobody sees it: browsers open six connections to a host.
let stream;
function follow() {
  stream?.close();
  stream = undefined;
  const path = document.querySelector('main').dataset.live;
  if (!path || document.hidden) return;
  stream = new EventSource(path);
  stream.addEventListener('open', () => document.body.classList.remove('lost'));
  stream.addEventListener('error', e => e.target.readyState === EventSource.CLOSED ? reloadLater() : document.body.classList.add('lost'));
  stream.addEventListener('part', e => replacePart(JSON.parse(e.data)));
  stream.addEventListener('point', e => addPoint(JSON.parse(e.data)));
  stream.addEventListener('reload', () => { stream.close(); reloadPage(); });
}

document.addEventListener('visibilitychange', () => document.hidden ? follow() : reloadPage());
document.addEventListener('submit', e => {
  const question = e.target.dataset.confirm;
  if (question && !confirm(question)) e.preventDefault();
});
addEventListener('resize', () => plots.forEach(p => p.chart.setSize({width: p.node.clientWidth, height: p.height})));
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => drawPlots());
drawPlots();
follow();
