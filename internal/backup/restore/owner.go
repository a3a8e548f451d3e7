package restore

import (
	"fmt"
	"maps"
	"strings"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
)

// ownership says whether saved data belongs to removed services of the request's stack.
type ownership int

const (
	notOwned ownership = iota
	// maybeOwned means that no stack was recorded, and that the names fit another stack too.
	maybeOwned
	owned
)

// ownershipOf judges an entry of a manifest.
func (p *planner) ownershipOf(saved *skep.DataBackup) ownership {
	stacks := coverage.StacksOf(p.s, saved.Id, saved.Services)
	maps.Copy(stacks, saved.Stacks)
	result := notOwned
	for _, service := range saved.Services {
		_, exists := p.s.Services.Named(service)
		switch stack, recorded := stacks[service]; {
		case !recorded:
			result = max(result, p.ownershipByName(service, saved.Name))
		case namedRatherAfter(saved.Name, stack, p.request.Stack): // the request's stack has at most borrowed it
			return notOwned
		case stack == p.request.Stack && !exists:
			result = owned
		}
	}
	return result
}

// ownershipOfClaimed judges the data of a claim.
func (p *planner) ownershipOfClaimed(c *skep.VolumeClaim) ownership {
	data := &skep.DataBackup{Id: claims.DataID(c), Name: c.Volume}
	for _, o := range p.claims {
		if claims.DataID(o) == data.Id {
			data.Services = append(data.Services, o.Service)
		}
	}
	return p.ownershipOf(data)
}

// ownershipByName judges the data of a service whose stack was not recorded. The service shop_test_db may have been in
// shop or in shop_test.
func (p *planner) ownershipByName(service, data string) ownership {
	stack := p.request.Stack
	if !namedAfter(service, stack) {
		return notOwned
	}
	result := owned
	for end, character := range service {
		other := service[:end]
		isLonger := len(other) > len(stack)
		switch {
		case character != '_':
		case isLonger && p.hasServices(other):
			return notOwned
		case namedRatherAfter(data, other, stack), isLonger && !namedAfter(data, stack):
			result = maybeOwned
		}
	}
	return result
}

func namedAfter(name, stack string) bool { return strings.HasPrefix(name, stack+"_") }

// namedRatherAfter reports whether a name fits one stack better than another: shop_test_data fits shop_test best.
func namedRatherAfter(name, stack, other string) bool {
	if namedAfter(name, other) && len(other) >= len(stack) {
		return false
	}
	return namedAfter(name, stack)
}

// errAmbiguousStack returns the commands that restore the possible data of a removed stack by name.
func (p *planner) errAmbiguousStack(saved []*skep.BackupSnapshot) error {
	var commands []string
	for _, s := range saved {
		commands = append(commands, restoreCommand(s)+p.asFlag(s, nil))
	}
	return fmt.Errorf("the backup does not record which data belongs to stack %s, and some names fit another stack too; "+
		"run only the commands for this stack's data:\n  %s", p.request.Stack, strings.Join(commands, "\n  "))
}
