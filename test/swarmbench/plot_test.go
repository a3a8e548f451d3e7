package main

import (
	"encoding/xml"
	"testing"
)

func TestPlotScalesBothAxesFromZero(t *testing.T) {
	t.Parallel()
	var svg struct {
		Line struct {
			Points string `xml:"points,attr"`
		} `xml:"g>polyline"`
	}
	if err := xml.Unmarshal([]byte(plot([]int{1000, 5000}, "a < b", series{"memory", []float64{250, 900}})), &svg); err != nil {
		t.Fatal(err)
	}
	// The plot area spans 50 to 370 for 5,000 agents, and 230 to 45 for 1,000 MiB.
	if want := "114,184 370,64"; svg.Line.Points != want {
		t.Errorf("got points %q, want %q", svg.Line.Points, want)
	}
}
