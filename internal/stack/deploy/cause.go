package deploy

import (
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/stack/remark"
)

// The records of every release store the cause of an outcome as one text: a line with the failure, and then lines with
// the next steps. This file is the only reader of that format.

// Failure returns the cause of d's outcome. The output of up ends with the next steps, so only its deploys have them in
// Next, as whole lines.
func Failure(d *skep.StackDeploy) remark.Remark {
	failure := remark.Remark{Code: remark.FailedDeploy, Subject: subjectOfCause(d), Text: d.Cause}
	if d.Options.GetUp() {
		failure.Text, failure.Next, _ = strings.Cut(verdict.WithNextStepApart(d.Cause), "\n")
	}
	return failure
}

// FailureAfterRemoval is [Failure] without the commands that examine the failed service, which an undo has removed.
func FailureAfterRemoval(d *skep.StackDeploy) remark.Remark {
	failure := Failure(d)
	failure.Text = withoutStepsOn(d.FailedService, failure.Text)
	failure.Next = withoutStepsOn(d.FailedService, failure.Next)
	return failure
}

// subjectOfCause returns the failed service, or the guest in its network that has made it fail.
func subjectOfCause(d *skep.StackDeploy) remark.Subject {
	for _, s := range d.Services {
		if subject := remark.Service(s.Name); strings.HasPrefix(d.Cause, subject.String()+" ") {
			return subject
		}
	}
	return remark.Service(d.FailedService)
}

// seeLogs is the step that examines the service of a broken site.
func seeLogs(service string) string { return "see 'swarmctl service logs " + service + "'" }

func withoutStepsOn(service, text string) string {
	examinesIt := func(line string) bool {
		return strings.HasPrefix(line, "See 'swarmctl ") && strings.Contains(line, " "+service+"'")
	}
	lines := strings.Split(strings.ReplaceAll(text, seeLogs(service)+"; ", ""), "\n")
	return strings.Join(slices.DeleteFunc(lines, examinesIt), "\n")
}

// headline returns the failure in the cause of d, without the later lines.
func headline(d *skep.StackDeploy) string {
	line, _, _ := strings.Cut(d.Cause, "\n")
	return line
}
