package coverage

import (
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
)

func TestWhichDropsAreReported(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		images []string
		left   uint64
		want   bool
	}{
		"database":              {[]string{"postgres:17"}, 90, true},
		"removed service":       {nil, 0, false},
		"expired keys":          {[]string{"redis:7-alpine@sha256:0a", "example.com:5000/valkey/valkey"}, 90, false},
		"Redis without files":   {[]string{"redis"}, 0, true},
		"shared with Redis":     {[]string{"redis", "app"}, 90, true},
		"similar name":          {[]string{"redis/redisinsight"}, 90, true},
		"registry of that name": {[]string{"redis:5000/app"}, 90, true},
	} {
		var users []*api.Service
		for _, image := range c.images {
			task := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}}
			users = append(users, &api.Service{Spec: &api.ServiceSpec{Task: task}})
		}
		now := time.Now()
		b := &skep.DataBackup{SizeBytes: c.left, Drops: []*skep.SizeDrop{NewDrop("full", 1<<20, c.left, now)}}
		if got := dropWarningOf(b, users, now); (got != "") != c.want {
			t.Errorf("%s: got the warning %q", name, got)
		}
	}
}
