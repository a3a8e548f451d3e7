package main

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// The size of one chart and the margins around its plot area, in pixels.
const (
	chartWidth, chartHeight = 420, 280
	marginSide, marginTop   = 50, 45
	marginBottom            = 50
)

// series is the data of one chart, with a value for each x.
type series struct {
	title  string
	values []float64
}

// plot returns an SVG image with one line chart per series, side by side. Both axes are linear and
// start at zero.
func plot(xs []int, xLabel string, charts ...series) string {
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" font-size="12" text-anchor="middle">`+"\n",
		chartWidth*len(charts), chartHeight)
	b.WriteString(`<rect width="100%" height="100%" fill="white"/>` + "\n")
	for i, s := range charts {
		fmt.Fprintf(&b, `<g transform="translate(%d)">`+"\n", i*chartWidth)
		s.draw(&b, xs, xLabel)
		b.WriteString("</g>\n")
	}
	b.WriteString("</svg>\n")
	return b.String()
}

func (s series) draw(b *strings.Builder, xs []int, xLabel string) {
	xTicks, yTicks := ticks(float64(slices.Max(xs))), ticks(slices.Max(s.values))
	x := func(v float64) float64 { return marginSide + v/slices.Max(xTicks)*(chartWidth-2*marginSide) }
	y := func(v float64) float64 {
		return chartHeight - marginBottom - v/slices.Max(yTicks)*(chartHeight-marginTop-marginBottom)
	}
	text := func(x, y float64, attributes, content string) {
		fmt.Fprintf(b, `<text x="%.0f" y="%.0f"%s>%s</text>`+"\n", x, y, attributes, html.EscapeString(content))
	}
	text(chartWidth/2, 20, ` font-weight="bold"`, s.title)
	text(chartWidth/2, chartHeight-12, "", xLabel)
	for _, v := range xTicks {
		text(x(v), y(0)+18, "", fmt.Sprintf("%.6g", v))
	}
	for _, v := range yTicks {
		fmt.Fprintf(b, `<path d="M%d %.0fH%d" stroke="#ddd"/>`+"\n", marginSide, y(v), chartWidth-marginSide)
		text(marginSide-8, y(v)+4, ` text-anchor="end"`, fmt.Sprintf("%.6g", v))
	}
	var points []string
	for i, v := range s.values {
		px, py := x(float64(xs[i])), y(v)
		points = append(points, fmt.Sprintf("%.0f,%.0f", px, py))
		fmt.Fprintf(b, `<circle cx="%.0f" cy="%.0f" r="3" fill="#06c"/>`+"\n", px, py)
		text(px, py-9, ` fill="#06c"`, fmt.Sprintf("%.*f", max(0, 1-int(math.Floor(math.Log10(max(v, 0.01))))), v))
	}
	fmt.Fprintf(b, `<polyline points="%s" fill="none" stroke="#06c"/>`+"\n", strings.Join(points, " "))
}

// ticks returns up to six round values from zero to at least maximum.
func ticks(maximum float64) []float64 {
	if maximum <= 0 {
		return []float64{0, 1}
	}
	step := math.Pow(10, math.Floor(math.Log10(maximum/5)))
	for _, factor := range []float64{1, 2, 5, 10} {
		if 5*step*factor >= maximum {
			step *= factor
			break
		}
	}
	values := []float64{0}
	for values[len(values)-1] < maximum {
		values = append(values, float64(len(values))*step)
	}
	return values
}
