package remark

import (
	"strings"

	"skep/api/skep"
)

// Severity says how a remark is shown.
type Severity = skep.Remark_Severity

const (
	// Warning means that the deploy makes something worse.
	Warning = skep.Remark_WARNING
	// Note describes no change for the worse.
	Note = skep.Remark_NOTE
	// Caveat qualifies the report that a stack matches its files. Its text is a clause that can follow "but".
	Caveat = skep.Remark_CAVEAT
)

// Subject is the object or the stack that a remark is about.
type Subject struct{ Kind, Name string }

// Service returns the subject for a service.
func Service(name string) Subject { return Subject{Kind: "service", Name: name} }

// String returns a phrase such as "service shop_web". Deploys store hashes of it.
func (s Subject) String() string { return s.Kind + " " + s.Name }

// Remark is one thing that the user should know. The zero Severity is a warning.
type Remark struct {
	Code Code
	// Subject is that of the change or the plan that carries the remark.
	Subject  Subject
	Severity Severity
	// Standing means that every deploy of the same files would repeat it, so swarmctl shows it only once.
	Standing bool
	// Text may begin with "it" or "its" for the subject.
	Text string
	// Next says what the user can do. It is "" if there is nothing to do, or if Text says that.
	Next string
}

// Sentence returns the text and the next step. Deploys store a hash of its [Identity].
func (r Remark) Sentence() string {
	if r.Next == "" {
		return r.Text
	}
	return r.Text + "; " + r.Next
}

// SentenceForEach is [Remark.Sentence] for a line that names several subjects.
func (r Remark) SentenceForEach() string {
	sentence := r.Sentence()
	if rest, found := strings.CutPrefix(sentence, "it "); found {
		return "each " + rest
	}
	if strings.HasPrefix(sentence, "its ") {
		return "for each, " + sentence
	}
	return sentence
}

// Each returns a copy of r for each of the texts.
func (r Remark) Each(texts []string) []Remark {
	remarks := make([]Remark, len(texts))
	for i, text := range texts {
		r.Text = text
		remarks[i] = r
	}
	return remarks
}

// AboutService returns a warning about a service.
func AboutService(code Code, name, text string) Remark {
	return Remark{Code: code, Subject: Service(name), Text: text}
}

// Sentences returns those of the remarks, in order.
func Sentences(remarks []Remark) []string {
	var sentences []string
	for _, r := range remarks {
		sentences = append(sentences, r.Sentence())
	}
	return sentences
}
