package move

import (
	"testing"

	"skep/api"
	"skep/api/skep"
)

func TestPathOutcomes(t *testing.T) {
	t.Parallel()
	const plain, shared = skep.InspectedFolder_PLAIN, skep.InspectedFolder_SHARED
	readOnly := func(f *pathFacts) { f.written, f.claimed, f.writerRuns = false, false, false }
	outside := func(f *pathFacts) { f.projectPath = "" }
	hasFiles := func(f *pathFacts) { f.destination.Kind = plain }
	onNetwork := func(f *pathFacts) { f.source.Kind = shared }
	system := func(f *pathFacts) { f.isData = false }
	released := func(f *pathFacts) { f.claimed, f.writerRuns = false, false }
	outdated := func(f *pathFacts) { f.isOutdatedThere = true }
	received := func(f *pathFacts) { f.wasReceivedThere = true }
	unheard := func(f *pathFacts) { f.isUnheardThere = true }
	sharedWith := func(source string) func(*pathFacts) {
		return func(f *pathFacts) { f.sharer = &pathUser{&api.Service{}, &api.Mount{Source: source}} }
	}
	type edits = []func(*pathFacts)
	for name, c := range map[string]struct {
		edits edits
		want  pathOutcome
	}{
		"./data":                            {nil, copied},
		"onto an empty folder":              {edits{hasFiles, func(f *pathFacts) { f.destination.Empty = true }}, copied},
		"onto other files":                  {edits{hasFiles}, filesInTheWay},
		"onto its outdated copy":            {edits{hasFiles, outdated}, copied},
		"onto a mount point":                {edits{func(f *pathFacts) { f.destination.Kind, f.destination.Empty = skep.InspectedFolder_IRREGULAR, true }}, copiedByHand},
		"onto a missing disk":               {edits{func(f *pathFacts) { f.destination.Obstacle = "is on a disk" }}, notCreatedThere},
		"onto another service's":            {edits{func(f *pathFacts) { f.occupant = &pathUser{} }}, occupiedThere},
		"after a copy by hand":              {edits{hasFiles, released}, usedThere},
		"released, onto its outdated copy":  {edits{hasFiles, released, outdated}, copied},
		"a link":                            {edits{func(f *pathFacts) { f.source.Kind, f.source.Obstacle = skep.InspectedFolder_IRREGULAR, "is a link" }}, copiedByHand},
		"with a container":                  {edits{func(f *pathFacts) { f.source.Outsiders = []string{"backup"} }}, usedByContainer},
		"with another stack":                {edits{sharedWith("/shop/data/sub")}, mountedByOther},
		"with another stack, in a drain":    {edits{sharedWith("/shop/data"), func(f *pathFacts) { f.ofDrain = true }}, copiedByHand},
		"below another stack's folder":      {edits{sharedWith("/shop")}, copiedByHand},
		"./site:ro":                         {edits{readOnly}, copied},
		"./site:ro, back":                   {edits{readOnly, hasFiles, outdated}, usedThere},
		"./site:ro, there again":            {edits{readOnly, hasFiles, received}, copied},
		"./site:ro, before a report":        {edits{readOnly, hasFiles, unheard}, unknownThere},
		"./site:ro, new, before a report":   {edits{readOnly, unheard}, copied},
		"./site:ro, known without a report": {edits{readOnly, hasFiles, unheard, received}, copied},
		"./site:ro, now in use there":       {edits{readOnly, hasFiles, received, func(f *pathFacts) { f.occupant = &pathUser{} }}, usedThere},
		"./data, onto an unknown copy":      {edits{hasFiles, received}, filesInTheWay},
		"/srv/data":                         {edits{outside}, copiedByHand},
		"/srv/data, which both have":        {edits{outside, hasFiles}, copiedByHand},
		"/srv/media:ro":                     {edits{outside, readOnly}, copiedByHand},
		"/srv/media:ro, which both have":    {edits{outside, readOnly, hasFiles}, usedThere},
		"a system path":                     {edits{readOnly, system, hasFiles}, usedThere},
		"a missing system path":             {edits{readOnly, system}, lackedThere},
		"a share":                           {edits{onNetwork, func(f *pathFacts) { f.destination.Kind = shared }}, onShare},
		"local files in place of a share":   {edits{onNetwork, hasFiles}, shareNotMounted},
	} {
		f := pathFacts{
			boundPath: &boundPath{name: "/shop/data", projectPath: "/shop", isData: true, written: true, claimed: true, writerRuns: true, isRequired: true},
			source:    &skep.InspectedFolder{Kind: plain}, destination: &skep.InspectedFolder{},
		}
		for _, edit := range c.edits {
			edit(&f)
		}
		if got := f.outcome(); got != c.want {
			t.Errorf("%s: got the outcome %d, want %d", name, got, c.want)
		}
	}
}
