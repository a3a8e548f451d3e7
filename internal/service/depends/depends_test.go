package depends

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// graphOf reads edges such as "app>db web>app".
func graphOf(edges string) Graph {
	g := Graph{}
	for edge := range strings.FieldsSeq(edges) {
		from, to, _ := strings.Cut(edge, ">")
		g[from] = append(g[from], &skep.StackDependency{Service: to})
	}
	return g
}

func TestStopOrder(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ edges, unstopped, want string }{
		"no depends_on":            {"", "app db", "map[]"},
		"a chain":                  {"web>app app>db", "web app db", "map[app:[web] db:[app]]"},
		"through a migration":      {"app>migrate migrate>db", "app db", "map[db:[app]]"},
		"two paths":                {"app>migrate migrate>db app>db", "app db", "map[db:[app]]"},
		"two dependents":           {"app>db worker>db", "app worker db", "map[db:[app worker]]"},
		"the dependent has ended":  {"app>db", "db", "map[]"},
		"the dependency stays out": {"app>db", "app", "map[]"},
	} {
		if got := fmt.Sprint(graphOf(c.edges).StopOrder(strings.Fields(c.unstopped))); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestNoTaskWaitsInACycle(t *testing.T) {
	t.Parallel()
	stacks := In(store.NewLocal(store.Config{}).Read())
	stacks.graphs["shop"] = graphOf("a>b b>a b>b b>db")
	var tasks []*api.Task
	for _, name := range []string{"a", "b", "db"} {
		tasks = append(tasks, &api.Task{ServiceAnnotations: &api.Annotations{Name: name, Labels: map[string]string{model.StackLabel: "shop"}}})
	}
	for i, want := range []int{0, 0, 1} {
		if got := stacks.Awaited(tasks[i], tasks); len(got) != want {
			t.Errorf("%s waits for %v", tasks[i].ServiceAnnotations.Name, got)
		}
	}
}
