package output

import (
	"strings"
	"testing"
)

func TestFitTable(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limit       int
		table, want string
	}{
		{80, "NAME,ID,ERROR|é,12345678,", "NAME  ID|é     12345678"},
		{20, "NAME,ID,STATE|a,12345678,Ready", "NAME  STATE|a     Ready"},
		{20, "NAME,ID,STATE|a,12,Running slowly|a,34,Ready", "NAME  ID  STATE|a     12|  state: Running|      slowly|a     34  Ready"},
		{20, "NAME,ERROR|a,run 'swarmctl backup run'", "NAME|a|  error: run 'swarmctl backup run'"},
		{20, "NAME,STATE,ERROR|a,Shutdown now,lost", "NAME  STATE|a     Shutdown now|  error: lost"},
		{1, "NAME,N|long-name,1", "NAME|long-name|  n: 1"},
	} {
		var cells [][]string
		for row := range strings.SplitSeq(c.table, "|") {
			cells = append(cells, strings.Split(row, ","))
		}
		if got := strings.Join(fitTable(cells, c.limit), "|"); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
