package dashboard

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
)

func TestOverviewListsSites(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	proxy, web, old := newService("proxy", 1), newService("web", 1, "PASSWORD=leak"), newService("old", 0)
	proxy.Spec.Task.GetContainer().Image = "traefik:v3"
	web.Spec.Annotations.Labels["traefik.http.routers.web.rule"] = "Host(`a.example`, `b.example`, `d.example`, `leak.example`)"
	old.Spec.Annotations.Labels["traefik.http.routers.old.rule"] = "Host(`c.example`)"
	f.create(pair.WithRecord(newNode("a"), pair.Record{Swarmd: "ad"}), pair.WithRecord(newNode("ad"), pair.Record{Engine: "a"}),
		proxy, web, old, newTask(proxy, 1, "a", api.TaskState_RUNNING, ""), newTask(web, 1, "a", api.TaskState_RUNNING, ""))
	ended := &skep.SiteCertificate{NotAfter: timestamppb.New(time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC))}
	findings := &skep.SiteFindings{Services: map[string]*skep.ServiceFindings{"web": {Sites: map[string]*skep.SiteFinding{
		"a.example":    {Answered: true, Certificate: ended},
		"d.example":    {Answered: true, Certificate: &skep.SiteCertificate{NotAfter: ended.NotAfter, Staging: true}},
		"leak.example": {Answered: true, Fault: skep.SiteFault_SITE_FAULT_BAD_GATEWAY},
	}}}}
	if err := f.store.Update(t.Context(), func(tx *store.Tx) error { return collection.SiteFindings().Put(tx, findings) }); err != nil {
		t.Fatal(err)
	}
	page := f.page("/")
	f.inOrder(page, "<h2>Sites</h2>", "[hidden].example", "502 Bad Gateway", `<a href="https://a.example"`, ">answers<", "2020-01-02", ">expired<",
		"b.example", "not checked yet", "c.example", ">stopped<")
	f.inOrder(page, "d.example", ">staging authority<")
	if strings.Contains(page, "leak") {
		t.Errorf("the page shows a password:\n%s", page)
	}
}
