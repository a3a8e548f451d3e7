package remark

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

// Of returns the remarks about the object of a change. A deploy that release 0.12.0 or earlier has stored has only the
// strings, which become remarks without a code.
func Of(c *skep.StackChange) []Remark {
	subject := Subject{Kind: c.GetKind(), Name: c.GetName()}
	if len(c.GetRemarks()) > 0 {
		return decode(subject, c.Remarks)
	}
	remarks := Remark{Subject: subject}.Each(c.GetWarnings())
	for i, r := range remarks {
		remarks[i].Standing = slices.Contains(c.Standing, r.Text)
		if slices.Contains(c.Neutral, r.Text) {
			remarks[i].Severity = Note
		}
	}
	return remarks
}

// Set replaces the remarks of a change, and fills its documented fields from them.
func Set(c *skep.StackChange, remarks []Remark) {
	c.Remarks = encode(remarks)
	c.Warnings, c.Neutral, c.Standing = Sentences(remarks), nil, nil
	for _, r := range remarks {
		if r.Severity != Warning {
			c.Neutral = append(c.Neutral, r.Sentence())
		}
		if r.Standing {
			c.Standing = append(c.Standing, r.Sentence())
		}
	}
}

// Add appends remarks to those of a change.
func Add(c *skep.StackChange, remarks ...Remark) {
	if len(remarks) > 0 {
		Set(c, append(Of(c), remarks...))
	}
}

// Remove removes the remarks with a code from a change, and returns them.
func Remove(c *skep.StackChange, code Code) (removed []Remark) {
	var kept []Remark
	for _, r := range Of(c) {
		if r.Code == code {
			removed = append(removed, r)
		} else {
			kept = append(kept, r)
		}
	}
	Set(c, kept)
	return removed
}

// Has reports whether a change has a remark with a code.
func Has(c *skep.StackChange, code Code) bool {
	return slices.ContainsFunc(Of(c), func(r Remark) bool { return r.Code == code })
}

// AddWarnings adds a warning for each text.
func AddWarnings(c *skep.StackChange, code Code, texts ...string) {
	Add(c, Remark{Code: code}.Each(texts)...)
}

// AddNotes adds a note for each text.
func AddNotes(c *skep.StackChange, code Code, texts ...string) {
	Add(c, Remark{Code: code, Severity: Note}.Each(texts)...)
}

// AddOnce adds a remark unless the change has it.
func AddOnce(c *skep.StackChange, r Remark) {
	r.Subject = Subject{Kind: c.Kind, Name: c.Name}
	if !slices.Contains(Of(c), r) {
		Add(c, r)
	}
}

// OfStack returns the remarks about a plan's stack as a whole.
func OfStack(p *skep.StackPlan) []Remark {
	return decode(Subject{Kind: "stack", Name: p.GetStack()}, p.GetRemarks())
}

// AddToStack appends a remark to those about a plan's stack, and to the documented field for it.
func AddToStack(p *skep.StackPlan, r Remark) {
	p.Remarks = encode(append(OfStack(p), r))
	switch {
	case r.Code == LastBackup:
		p.BackupNote = r.Sentence()
	case r.Severity == Warning:
		p.Warnings = append(p.Warnings, r.Sentence())
	case r.Severity == Caveat:
		p.Caveats = append(p.Caveats, r.Sentence())
	default:
		p.Notes = append(p.Notes, r.Sentence())
	}
}

// Documented returns a copy of a plan that has its remarks only in the documented fields.
func Documented(p *skep.StackPlan) *skep.StackPlan {
	p = proto.CloneOf(p)
	p.Remarks = nil
	for _, c := range p.Changes {
		c.Remarks = nil
	}
	return p
}

func encode(remarks []Remark) []*skep.Remark {
	var encoded []*skep.Remark
	for _, r := range remarks {
		encoded = append(encoded, &skep.Remark{Code: string(r.Code), Severity: r.Severity, Standing: r.Standing, Text: r.Text, Next: r.Next})
	}
	return encoded
}

func decode(subject Subject, encoded []*skep.Remark) []Remark {
	remarks := make([]Remark, len(encoded))
	for i, r := range encoded {
		remarks[i] = Remark{Code: Code(r.Code), Subject: subject, Severity: r.Severity, Standing: r.Standing, Text: r.Text, Next: r.Next}
	}
	return remarks
}
