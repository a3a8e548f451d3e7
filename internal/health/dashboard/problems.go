package dashboard

import (
	"slices"

	"skep/api/skep"
	"skep/store"
)

const maxEffects = 10

type problemRow struct {
	Severity    badge
	What        link
	Why, Next   string
	CheckOutput string
	// Effects are the problems that only follow from this one.
	Effects     []link
	MoreEffects int
}

// problems returns the first problems of a health report, which lists the most severe first, and the
// number of others.
func problems(s *store.Snapshot, reported []*skep.Problem, redactors redactors) ([]problemRow, int) {
	listed, effectsOf := map[string]bool{}, map[string][]*skep.Problem{}
	for _, p := range reported {
		listed[p.Id] = true
	}
	var causes []*skep.Problem
	for _, p := range reported {
		if p.CausedBy != "" && listed[p.CausedBy] {
			effectsOf[p.CausedBy] = append(effectsOf[p.CausedBy], p)
		} else {
			causes = append(causes, p)
		}
	}
	causes, more := head(causes, maxProblems)
	out := make([]problemRow, len(causes))
	for i, p := range causes {
		redactor := redactors.of(p.ServiceId)
		effects, moreEffects := head(effectsOf[p.Id], maxEffects)
		out[i] = problemRow{
			Severity: severityBadge(p.Severity), What: problemLink(s, p), MoreEffects: moreEffects,
			Why: redactor.message(p.Why), Next: redactor.message(p.Next), CheckOutput: redactor.message(p.CheckOutput),
		}
		for _, effect := range effects {
			out[i].Effects = append(out[i].Effects, problemLink(s, effect))
		}
	}
	return out, more
}

// problemLink returns the title of a problem, with the page of its object if it has one.
func problemLink(s *store.Snapshot, p *skep.Problem) link {
	title := link{Text: redactor{}.message(p.What)}
	switch {
	case p.ServiceId != "":
		title.Path = servicePath(p.ServiceId)
	case p.Stack != "":
		title.Path = stackLink(p.Stack).Path
	default:
		title.Path = nodeLink(s, p.NodeId).Path
	}
	return title
}

// omitStatedReasons clears the reason of each service that one of the problems explains.
func omitStatedReasons(stacks []stackGroup, problems []problemRow) {
	for _, stack := range stacks {
		for i, row := range stack.Services {
			if slices.ContainsFunc(problems, func(p problemRow) bool { return p.What.Path == row.Name.Path }) {
				stack.Services[i].Reason = ""
			}
		}
	}
}
