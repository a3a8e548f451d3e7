package deploysim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/images/imagechoice"
	"skep/internal/state"
	"skep/store"
)

// This file checks that a service keeps its image until the user asks for another. It uses the project of data.go, and
// clients that read the deployed specs, take some time to build, and then choose their images with the real table.

// upCommand is a run of 'up' that is building. It changes a label of every service.
type upCommand struct {
	deployed map[string]*api.ServiceSpec
	// asked names the services whose newest image it asks for.
	asked   []string
	sendsAt time.Time
}

// imageScenario is the project with data, and a registry in which each service has a tag of its own.
type imageScenario struct {
	*scenario
	// newest has the release that the tag of each service names.
	newest   map[string]int
	building []upCommand
	edits    int
	// latest is the ID of the last deploy that was sent.
	latest string
}

// RunImages simulates overlapping runs of 'up' while tags move, the stack is removed, and the leader dies at random.
func RunImages(seed uint64) error {
	r := rand.New(rand.NewPCG(seed, 0))
	s := &imageScenario{scenario: newDataScenario(Sharing{BackupWrites: r.IntN(3) == 0, WorkerWrites: r.IntN(2) == 0}), newest: map[string]int{}}
	s.rand, s.asked = r, map[string][]string{}
	return s.try(func() {
		s.send(s.begin(s.names))
		s.finish()
		deaths := rand.New(rand.NewPCG(seed, 1))
		s.dies = func() bool { return deaths.IntN(10) == 0 }
		for range 10 {
			s.randomEvent()
			s.idle(time.Duration(r.IntN(15)) * time.Second)
			s.sendBuilt()
		}
		for _, c := range s.building {
			s.send(c)
		}
		s.finish()
	})
}

func (s *imageScenario) randomEvent() {
	for _, name := range s.names {
		s.newest[name] += s.rand.IntN(2)
	}
	switch event := s.rand.IntN(8); {
	case event == 0 && len(s.building) == 0:
		s.removeAndDeploy()
	case event < 4:
		s.building = append(s.building, s.begin([]string{s.names[s.rand.IntN(len(s.names))]}))
	default:
		s.building = append(s.building, s.begin(nil))
	}
}

// sendBuilt sends the commands whose builds are done.
func (s *imageScenario) sendBuilt() {
	s.building = slices.DeleteFunc(s.building, func(c upCommand) bool {
		isBuilt := !s.Now().Before(c.sendsAt)
		if isBuilt {
			s.send(c)
		}
		return isBuilt
	})
}

func (s *imageScenario) begin(asked []string) upCommand {
	c := upCommand{deployed: map[string]*api.ServiceSpec{}, asked: asked}
	c.sendsAt = s.Now().Add(time.Duration(s.rand.IntN(3)*20) * time.Second)
	for v := range s.Store.Read().Services.All() {
		c.deployed[store.NameOf(v)] = v.Spec
	}
	return c
}

// choose returns what a command sends after its build.
func (s *imageScenario) choose(c upCommand) request {
	s.edits++
	facts := &imagechoice.Facts{
		Stack: stackName, Mode: imagechoice.Keep, Declared: s.names, Deployed: c.deployed,
		History: &skep.GetImageHistoryResponse{}, Lookups: map[string]imagechoice.Lookup{},
	}
	for i, name := range s.names {
		tag := goodImage + ":" + name
		declared := imagechoice.Service{Spec: s.spec(name, service{image: tag, replicas: 1})}
		if slices.Contains(c.asked, name) {
			declared.Policy = imagechoice.Always
		}
		facts.Services = append(facts.Services, declared)
		facts.Lookups[tag] = imagechoice.Lookup{Image: fmt.Sprintf("%s@sha256:%032d%032d", tag, i, s.newest[name])}
		if ran := s.lastReady[name]; ran != "" {
			facts.History.Uses = append(facts.History.Uses, s.useOf(name, tag, ran))
		}
	}
	choices, err := facts.Choose()
	s.must(err)
	r := request{files: files{}, up: true, asked: c.asked, kept: map[string]*skep.KeptImage{}}
	for _, choice := range choices {
		r.files[choice.Service] = service{image: choice.Image, label: fmt.Sprint(s.edits), replicas: 1}
		r.kept[choice.Service] = choice.Kept
	}
	return r
}

// useOf returns what a node would remember of a service.
func (s *imageScenario) useOf(name, tag, image string) *skep.ImageUse {
	use := &skep.ImageUse{Project: stackName, Service: name, Tag: tag, Digests: []string{releaseOf(image)}}
	for _, m := range s.mounts[name] {
		if !m.Readonly {
			use.Sources = append(use.Sources, m.Source)
		}
	}
	return use
}

// send submits a command. Unless it asks for others, its deploy must end with the images that were deployed then, or that
// the deploy which it supersedes was about to write.
func (s *imageScenario) send(c upCommand) {
	previous := s.latest
	s.latest = s.submit(s.choose(c))
	supersedes := s.record(previous).GetOutcome() == skep.StackDeploy_SUPERSEDED
	for name, deployed := range s.present(s.Store.Read()) {
		if slices.Contains(c.asked, name) {
			continue
		}
		want := s.submitted[s.latest][name]
		want.image = deployed.image
		if pending := s.submitted[previous][name].image; supersedes && pending != deployed.image {
			want.image = pending
			s.asked[s.latest] = append(s.asked[s.latest], name)
		}
		s.submitted[s.latest][name] = want
	}
}

func (s *imageScenario) removeAndDeploy() {
	s.finish()
	s.idle(10 * time.Second)
	before := s.present(s.Store.Read())
	s.note("the stack is removed")
	for v := range s.Store.Read().Services.All() {
		_, err := s.control.RemoveService(context.Background(), &api.RemoveServiceRequest{ServiceId: v.Id})
		s.must(err)
	}
	s.idle(10 * time.Second)
	s.send(s.begin(nil))
	s.finish()
	for name, after := range s.present(s.Store.Read()) {
		if after.image != before[name].image {
			s.Fatalf("%s has %s, and had %s before the stack was removed", name, after.image, before[name].image)
		}
	}
}

// checkAsked checks that a deploy changes the image of a service only if its user has asked for that.
func (w *world) checkAsked(s *store.Snapshot, old, next *api.Service) {
	name, image := store.NameOf(next), settingsOf(next.Spec).image
	if old == nil || image == settingsOf(old.Spec).image || undoneDeploy(s) != nil {
		return
	}
	r, _ := s.Resources.Get(state.ReturnPointID(stackName, name))
	if point, _ := state.ReturnPointOf(r); !slices.Contains(w.asked[point.GetDeployId()], name) {
		w.Fatalf("%s gives %s the image %s unasked", point.GetDeployId(), name, image)
	}
}
