package site

import (
	"errors"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/store"
)

func onSharedBridge(svc *api.Service) *api.Service {
	_, short, _ := strings.Cut(store.NameOf(svc), "_")
	state.SetHostSettings(svc.Spec.Task.GetContainer(), state.HostSettings{Networks: []state.LocalNetwork{{Name: "shared", Aliases: []string{short}}}})
	pin.Add(svc.Spec.Task, "here")
	return svc
}

func TestNamesOnBridges(t *testing.T) {
	t.Parallel()
	app := func(lines ...string) *api.Service {
		return onSharedBridge(service("shop_app", append(lines, "+back")...))
	}
	db := service("shop_db", "+back")
	for name, c := range map[string]struct {
		services []*api.Service
		// The container named blog-db-1 belongs to project, and runs on node.
		node, project string
		restricted    bool
		// links are those of the task of shop_app.
		links []string
		want  string
	}{
		"called":                   {services: []*api.Service{app("$DB_HOST=db"), db}, node: "here", want: "the container blog-db-1"},
		"named only in the image":  {services: []*api.Service{app(), db}, node: "here", want: "the container blog-db-1"},
		"has a link":               {services: []*api.Service{app("$DB_HOST=db"), db}, node: "here", links: []string{"shop_db:db"}},
		"called by its full name":  {services: []*api.Service{app("$DB_HOST=shop_db"), db}, node: "here"},
		"called by another":        {services: []*api.Service{app(), db, service("shop_api", "+back", "$DB_HOST=db")}, node: "here"},
		"on another overlay":       {services: []*api.Service{app(), service("shop_db", "+other")}, node: "here"},
		"on the bridge too":        {services: []*api.Service{app(), onSharedBridge(service("shop_db", "+back"))}, node: "here"},
		"on another node":          {services: []*api.Service{app(), db}, node: "there"},
		"still under Compose":      {services: []*api.Service{app(), db}, node: "here", project: "shop"},
		"service of another stack": {services: []*api.Service{app(), db, onSharedBridge(service("blog_db"))}, node: "there", want: "the service blog_db"},
		"deploy user":              {services: []*api.Service{app(), db}, node: "here", restricted: true, want: "a container of another project"},
	} {
		neighbour := &skep.NetworkNeighbour{Network: "shared", Container: "blog-db-1", Project: c.project, Aliases: []string{"db"}}
		report, err := state.InventoryResource(&skep.NodeInventory{NodeId: c.node, Report: &skep.VolumeReport{Neighbours: []*skep.NetworkNeighbour{neighbour}}})
		s := store.NewLocal(store.Config{})
		task := &api.Task{Id: "t", ServiceId: c.services[0].Id, NodeId: "here", DesiredState: api.TaskState_RUNNING}
		state.SetLinks(task, c.links)
		create := func(tx *store.Tx) error { return errors.Join(tx.Create(report), tx.Create(task)) }
		if err := errors.Join(err, s.Update(t.Context(), create)); err != nil {
			t.Fatal(err)
		}
		got := namesOnBridges(s.Read(), c.services, func(store.Object) bool { return !c.restricted }, nil)
		if len(got) != min(len(c.want), 1) || len(got) == 1 && !strings.Contains(got[0].Cause, c.want) {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}
