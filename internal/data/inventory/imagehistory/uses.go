package imagehistory

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
)

// A node remembers which image each service has last run, and on which data. That outlasts the container, the stack and
// the swarm, so that a later deploy starts the same image on the same data.

const (
	maxImageUses = 300
	// imageUseLifetime is how long a use outlasts its container. It lasts longer if its data does.
	imageUseLifetime = 30 * 24 * time.Hour
)

// Use is the stored form of a [skep.ImageUse].
type Use struct {
	Project    string    `json:"project,omitempty"`
	Service    string    `json:"service,omitempty"`
	Compose    bool      `json:"compose,omitempty"`
	Restored   bool      `json:"restored,omitempty"`
	Tag        string    `json:"tag,omitempty"`
	Repository string    `json:"repository,omitempty"`
	Digests    []string  `json:"digests,omitempty"`
	MayBeLocal bool      `json:"may_be_local,omitempty"`
	Sources    []string  `json:"sources,omitempty"`
	Since      time.Time `json:"since"`
	SavedAt    time.Time `json:"saved_at,omitzero"`
	// Expires is zero while the service has a container. At that time, the node checks whether the data still exists.
	Expires time.Time `json:"expires,omitzero"`
}

// Uses is sorted by time, newest first.
type Uses []Use

// useOwner identifies a service of a stack or of a Compose project.
type useOwner struct {
	project, service string
	compose          bool
}

func (u Use) owner() useOwner { return useOwner{u.Project, u.Service, u.Compose} }

func (u Use) hasImageOf(other Use) bool {
	sharesDigest := slices.ContainsFunc(u.Digests, func(d string) bool { return slices.Contains(other.Digests, d) })
	bothLocal := len(u.Digests) == 0 && len(other.Digests) == 0
	return u.Tag == other.Tag && (sharesDigest || bothLocal)
}

// with returns the uses with that of a container, which the engine has described at the given time.
func (uses Uses) with(use Use, at time.Time) Uses {
	i := slices.IndexFunc(uses, func(u Use) bool { return u.owner() == use.owner() })
	switch {
	case use.Project == "" && len(use.Sources) == 0: // no deploy asks for it
		return uses
	case i < 0:
		return append(uses, use)
	case uses[i].Since.After(at): // another container has started since
		return uses
	case uses[i].hasImageOf(use) && !uses.composeRanBetween(uses[i], use):
		use.Since = uses[i].Since
	}
	uses[i] = use
	return uses
}

// composeRanBetween reports whether Compose has begun to run another image on the data between two tasks of a service.
// The reverse does not count: an old container that Compose starts by mistake must not outrank the swarm's image.
func (uses Uses) composeRanBetween(earlier, later Use) bool {
	return !later.Compose && slices.ContainsFunc(uses, func(u Use) bool {
		isBetween := u.Since.After(earlier.Since) && later.Since.After(u.Since)
		return u.Compose && u.Project == later.Project && u.Tag == later.Tag && isBetween && !u.hasImageOf(later)
	})
}

// repository returns the name of the image without its tag.
func (u Use) repository() string {
	parsed, err := reference.ParseNormalizedNamed(cmp.Or(u.Tag, u.Repository))
	if err != nil {
		return ""
	}
	return parsed.Name()
}

// ranAt returns the uses without the restores that a container has outdated at the given time. Those of other programs
// stay, because a database may start later than a service that shares its data.
func (uses Uses) ranAt(ran Use, at time.Time) Uses {
	return slices.DeleteFunc(uses, func(u Use) bool {
		if !u.isRestoreBefore(ran.Sources, at) {
			return false
		}
		return u.Tag == "" || u.repository() == ran.repository()
	})
}

// replacedAt returns the uses without the restores of a source whose data was replaced at the given time.
func (uses Uses) replacedAt(source string, at time.Time) Uses {
	return slices.DeleteFunc(uses, func(u Use) bool { return u.isRestoreBefore([]string{source}, at) })
}

func (u Use) isRestoreBefore(sources []string, at time.Time) bool {
	return u.Restored && slices.Contains(sources, u.Sources[0]) && at.After(u.Since)
}

// aged starts the lifetime of the uses whose service has no container, and ends it for those whose data is gone too.
func (uses Uses) aged(now time.Time, hasContainer func(useOwner) bool, exists func(source string) bool) (kept Uses) {
	for _, u := range uses {
		switch {
		case hasContainer(u.owner()):
			u.Expires = time.Time{}
		case now.Before(u.Expires):
		case u.Expires.IsZero(), slices.ContainsFunc(u.Sources, exists):
			u.Expires = now.Add(imageUseLifetime).UTC().Truncate(time.Second)
		default:
			continue
		}
		kept = append(kept, u)
	}
	return kept
}

// limited sorts the uses, and drops those beyond the limit. The oldest without data go first.
func (uses Uses) limited() Uses {
	newestFirst := func(a, b Use) int {
		return cmp.Or(b.Since.Compare(a.Since), strings.Compare(a.Service, b.Service), strings.Compare(a.Tag, b.Tag))
	}
	if len(uses) > maxImageUses {
		slices.SortFunc(uses, func(a, b Use) int {
			return cmp.Or(min(len(b.Sources), 1)-min(len(a.Sources), 1), newestFirst(a, b))
		})
		uses = uses[:maxImageUses]
	}
	slices.SortStableFunc(uses, newestFirst)
	return uses
}

func (uses Uses) reported() (reported []*skep.ImageUse) {
	for _, u := range uses {
		use := &skep.ImageUse{
			Project: u.Project, Service: u.Service, Compose: u.Compose, Restored: u.Restored,
			Tag: u.Tag, Digests: u.Digests, MayBeLocal: u.MayBeLocal, Sources: u.Sources, Since: timestamppb.New(u.Since),
			Repository: u.Repository,
		}
		if !u.SavedAt.IsZero() {
			use.SavedAt = timestamppb.New(u.SavedAt)
		}
		reported = append(reported, use)
	}
	return reported
}
