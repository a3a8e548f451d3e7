package datacmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model/swarmname"
)

// adviseOnFolders prints the YAML that makes backups save the folders which no label has decided, once for each stack.
func adviseOnFolders(ctx context.Context, a *command.App, backups []*skep.DataBackup) {
	undecided := func(name string) bool {
		return slices.ContainsFunc(backups, func(b *skep.DataBackup) bool { return b.UndecidedBy == name })
	}
	if !slices.ContainsFunc(backups, func(b *skep.DataBackup) bool { return b.UndecidedBy != "" }) {
		return
	}
	control, err := a.Conn.Control()
	var listed *api.ListServicesResponse
	if err == nil {
		listed, err = control.ListServices(ctx, &api.ListServicesRequest{})
	}
	if err != nil {
		a.Warn("failed to read the services whose folders are not saved: " + err.Error())
		return
	}
	byStack := map[string][]*api.Service{}
	for _, svc := range listed.Services {
		if undecided(command.ServiceName(svc)) {
			byStack[claims.StackOf(svc)] = append(byStack[claims.StackOf(svc)], svc)
		}
	}
	for _, stack := range slices.Sorted(maps.Keys(byStack)) {
		fmt.Fprint(a.Err, escape.Lines(folderAdvice(stack, byStack[stack])))
	}
}

func folderAdvice(stack string, services []*api.Service) string {
	where := "the file of stack " + stack + ", and deploy it"
	if state.IsProject(services[0].Spec) {
		where = "the Compose file of project " + stack + ", and run 'swarmctl up'"
	}
	text := "\nTo save the folders, add this to " + where + ".\nA folder that you remove from a list is not saved.\n\nservices:\n"
	slices.SortFunc(services, func(a, b *api.Service) int { return strings.Compare(command.ServiceName(a), command.ServiceName(b)) })
	for _, svc := range services {
		paths := strings.ReplaceAll(coverage.SuggestedPaths(svc), "$", "$$")
		text += fmt.Sprintf("  %s:\n    deploy:\n      labels:\n        %s: %s\n", keyInFiles(stack, svc), state.BackupPathsLabel, strconv.Quote(paths))
	}
	return text + "\n"
}

// keyInFiles returns the key of a service in its files. If the swarm has adjusted the name, only an alias has the key.
func keyInFiles(stack string, svc *api.Service) string {
	for _, network := range svc.GetSpec().GetTask().GetNetworks() {
		for _, alias := range network.Aliases {
			if swarmname.OfService(stack, alias) == command.ServiceName(svc) {
				return alias
			}
		}
	}
	return strings.TrimPrefix(command.ServiceName(svc), stack+"_")
}
