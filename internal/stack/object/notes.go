package object

import "skep/api/skep"

// AddNeutral adds warnings that describe no change for the worse.
func AddNeutral(c *skep.StackChange, texts ...string) {
	c.Warnings = append(c.Warnings, texts...)
	c.Neutral = append(c.Neutral, texts...)
}

// AddStanding adds warnings that every deploy of the same files would repeat.
func AddStanding(c *skep.StackChange, texts ...string) {
	c.Warnings = append(c.Warnings, texts...)
	c.Standing = append(c.Standing, texts...)
}
