package deploy

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/stack/remark"
)

// A record stores the cause of its outcome twice: in parts, by which code decides, and as one text for release 0.13.0.

// newCause returns the cause for a message that has the failure on its first line, and the next steps on the others.
func newCause(code skep.DeployCause_Code, subject, message string) *skep.DeployCause {
	text, next, _ := strings.Cut(message, "\n")
	return &skep.DeployCause{Code: code, Subject: subject, Text: text, Next: next, NextAfterRemoval: next}
}

// otherCause returns a cause that has neither a code of its own nor a subject.
func otherCause(message string) *skep.DeployCause {
	return newCause(skep.DeployCause_OTHER, "", message)
}

// serviceFailure returns the cause for a message whose next steps only examine the failed service.
func serviceFailure(name, message string) *skep.DeployCause {
	cause := newCause(skep.DeployCause_SERVICE_FAILED, name, message)
	cause.NextAfterRemoval = ""
	return cause
}

// storeCause replaces the cause of d. cause may be nil.
func storeCause(d *skep.StackDeploy, cause *skep.DeployCause) {
	d.CauseParts = cause
	d.Cause = joinLines(cause.GetText(), cause.GetNext())
}

// AddToCause appends a line to the next steps of d's cause.
func AddToCause(d *skep.StackDeploy, line string) {
	cause := proto.CloneOf(causeOf(d))
	cause.Next = strings.TrimPrefix(cause.Next+"\n"+line, "\n")
	cause.NextAfterRemoval = strings.TrimPrefix(cause.NextAfterRemoval+"\n"+line, "\n")
	storeCause(d, cause)
}

// causeOf returns the parts of d's cause. A leader of release 0.13.0 replaces only the text, and leaves outdated parts.
func causeOf(d *skep.StackDeploy) *skep.DeployCause {
	parts := d.CauseParts
	if parts == nil || joinLines(parts.Text, parts.Next) != d.Cause {
		return parseUncodedCause(d)
	}
	return parts
}

// Headline returns the line with the failure in d's cause, or "".
func Headline(d *skep.StackDeploy) string { return causeOf(d).Text }

// Failure returns the cause of d's outcome. The output of up ends with the next steps, so only its deploys have them in
// Next, as whole lines.
func Failure(d *skep.StackDeploy) remark.Remark {
	cause := causeOf(d)
	return failureWith(d, cause, cause.Next)
}

// FailureAfterRemoval is [Failure] without the commands that examine the failed service, which an undo has removed.
func FailureAfterRemoval(d *skep.StackDeploy) remark.Remark {
	cause := causeOf(d)
	return failureWith(d, cause, cause.NextAfterRemoval)
}

func failureWith(d *skep.StackDeploy, cause *skep.DeployCause, next string) remark.Remark {
	failure := remark.Remark{Code: remark.FailedDeploy, Subject: remark.Service(d.FailedService)}
	if ServiceOf(d, cause.Subject) != nil {
		failure.Subject = remark.Service(cause.Subject)
	}
	if !d.Options.GetUp() {
		failure.Text = joinLines(cause.Text, next)
		return failure
	}
	text, remedies := verdict.CutRemedies(cause.Text) // it may quote the status of an update
	failure.Text = text
	failure.Next = next
	if remedies != "" {
		failure.Next = joinLines(remedies, next)
	}
	return failure
}

func joinLines(first, rest string) string {
	if rest == "" {
		return first
	}
	return first + "\n" + rest
}
