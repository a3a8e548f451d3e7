package imagechoice

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/model/swarmname"
)

// Compose builds only an image that is missing. A new build may take a newer base image, which may convert a database's
// files for good. So a move from Compose may ship the images that Compose has run. This file has the rows for that.

// BuildReason says whether the services of a build get a new image, and why.
type BuildReason int

const (
	// BuildAsUsual is a new image.
	BuildAsUsual BuildReason = iota
	// BuildNewerSource is a new image although a service has data, because the sources have changed since Compose ran it.
	BuildNewerSource
	// KeepComposeImage is the image that Compose has built and run.
	KeepComposeImage
	// composeImageMissing is a refusal.
	composeImageMissing
)

// BuildFacts is everything that decides for the services that are built from one recipe.
type BuildFacts struct {
	Stack string
	Mode  Mode
	// AsksForBuild is set by --build.
	AsksForBuild bool
	// Containers has what the nodes remember of the project under Compose, if [BuildFacts.NeedsContainers].
	Containers []*skep.ComposeBuild
	// Moving has the services that are not deployed, and for which [BuildFacts.ContainerOf] finds a container.
	Moving []Moving
	// NewerSource is a source that has changed since [BuildFacts.NewestContainerTime], or "".
	NewerSource string
}

// Moving is a service that comes from Compose.
type Moving struct {
	compose.Service
	Container *skep.ComposeBuild
	// HasImage is set if the user's Docker has the container's image, and HasVolumes if that declares a VOLUME.
	HasImage, HasVolumes bool
	// RanAsTask is set if Container.TaskImage is that same image.
	RanAsTask bool
}

// BuildChoice is the result for one recipe.
type BuildChoice struct {
	Reason BuildReason
	// WithData is the key of the first moving service that has data, or "".
	WithData string
}

// buildRow is one rule of the choice.
type buildRow struct {
	name    string
	matches func(BuildFacts) bool
	reason  BuildReason
}

// buildTable returns the rows. The first one that matches decides.
func buildTable() []buildRow {
	return []buildRow{
		{"the user asks for new images", BuildFacts.asksForNewImages, BuildAsUsual},
		{"no service with data comes from Compose", BuildFacts.movesNoData, BuildAsUsual},
		{"a removed stack has run another image since Compose", BuildFacts.hasGoneOn, BuildAsUsual},
		{"a source is newer than the containers", BuildFacts.hasNewerSource, BuildNewerSource},
		{"this machine lacks the image of a service with data", BuildFacts.lacksImageOfData, composeImageMissing},
		{"any other", func(BuildFacts) bool { return true }, KeepComposeImage},
	}
}

// Choose decides whether the moving services keep their images. The error is a refusal: a build could convert their data.
func (f BuildFacts) Choose() (BuildChoice, error) {
	rows := buildTable()
	reason := rows[slices.IndexFunc(rows, func(r buildRow) bool { return r.matches(f) })].reason
	if reason == composeImageMissing {
		return BuildChoice{}, errImageMissing(f.dataWithoutImage()[0])
	}
	choice := BuildChoice{Reason: reason}
	if withData := f.withData(); len(withData) > 0 {
		choice.WithData = withData[0].Container.Service
	}
	return choice, nil
}

// NeedsContainers reports whether the choice depends on what Compose has run.
func (f BuildFacts) NeedsContainers() bool { return !f.asksForNewImages() }

// NeedsChanges reports whether the choice depends on NewerSource and RanAsTask, which are costly to find out.
func (f BuildFacts) NeedsChanges() bool { return !f.asksForNewImages() && !f.movesNoData() }

// NewestContainerTime returns when Compose last created a container for one of the moving services.
func (f BuildFacts) NewestContainerTime() (newest time.Time) {
	for _, m := range f.Moving {
		if created := m.Container.CreatedAt.AsTime(); created.After(newest) {
			newest = created
		}
	}
	return newest
}

// ContainerOf returns the newest container of a service, or nil unless that has run the image of the build.
func (f BuildFacts) ContainerOf(service string, b *compose.Build) *skep.ComposeBuild {
	own := where(f.Containers, func(c *skep.ComposeBuild) bool { return swarmname.OfService(f.Stack, c.Service) == service })
	if len(own) == 0 {
		return nil
	}
	last := slices.MaxFunc(own, func(x, y *skep.ComposeBuild) int { return x.CreatedAt.AsTime().Compare(y.CreatedAt.AsTime()) })
	// The default name differs in the project PROJECT-outside, and under Compose 1.
	names := []string{b.Image, strings.ToLower(last.Project + "-" + b.Service), strings.ToLower(last.Project + "_" + b.Service)}
	if !slices.ContainsFunc(names, func(name string) bool { return SameTag(name, last.ImageName) }) {
		return nil
	}
	return last
}

func (f BuildFacts) asksForNewImages() bool {
	if f.AsksForBuild {
		return true
	}
	return f.Mode == PullAlways || !f.Mode.IsUp()
}

func (f BuildFacts) movesNoData() bool { return len(f.withData()) == 0 }

// hasGoneOn holds if another image may have run since the one from Compose, which must then not return to the data.
func (f BuildFacts) hasGoneOn() bool {
	return slices.ContainsFunc(f.Moving, Moving.HasGoneOn)
}

// HasGoneOn reports whether a task of the service has run another image than its container.
func (m Moving) HasGoneOn() bool { return m.Container.TaskImage != "" && !m.RanAsTask }

func (f BuildFacts) hasNewerSource() bool { return f.NewerSource != "" }

func (f BuildFacts) lacksImageOfData() bool { return len(f.dataWithoutImage()) > 0 }

func (f BuildFacts) dataWithoutImage() []Moving {
	return where(f.withData(), func(m Moving) bool { return !m.HasImage })
}

func (f BuildFacts) withData() []Moving { return where(f.Moving, f.runsOnData) }

// runsOnData reports whether the image of m writes data, also if it does so for a service that the command leaves out.
func (f BuildFacts) runsOnData(m Moving) bool {
	svc := &api.Service{Spec: m.Spec}
	if m.HasVolumes || claims.WritesLastingData(svc, claims.FirstTask(svc)) {
		return true
	}
	return slices.ContainsFunc(f.Containers, func(c *skep.ComposeBuild) bool { return c.HasData && c.ImageId == m.Container.ImageId })
}

func errImageMissing(m Moving) error {
	return fmt.Errorf("%s: this machine's Docker lacks the image that Compose has run for %s (%.19s), "+
		"and a new build could take a newer base image and convert the data\n"+
		"Nothing was changed. Deploy on the machine that ran it, or add --build to build anyway",
		m.Source, m.Container.Service, m.Container.ImageId)
}
