package guard

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
)

func TestFilter(t *testing.T) {
	t.Parallel()
	const (
		shop   = `labels{key:"com.docker.stack.namespace" value:"shop"}`
		bank   = `labels{key:"com.docker.stack.namespace" value:"bank"}`
		routed = `service_annotations{labels{key:"tenant" value:"customer-a"} labels{key:"traefik.docker.network" value:"proxy-net"}}
			networks{addresses:"10.0.0.5/24" network{spec{annotations{name:"proxy-net"}}}}`
		basicAuth = `labels{key:"traefik.http.middlewares.a.basicauth.users" value:"a:$apr1$x$y"}`
		process   = `services{spec{task{generic{payload{[type.googleapis.com/skep.v1.ProcessSpec]`
	)
	ci := Deployer(&skep.Grants{Networks: []string{"proxy"}})
	tests := []struct {
		name     string
		caller   *rights.Caller
		message  proto.Message
		in, want string // want is "=" if the message stays as it is
	}{
		{"variables, and credentials elsewhere", Reader(), &api.ListTasksResponse{},
			`tasks{spec{container{env:["A=1","TOKEN=s3cret"] args:["-t","s3cret"]}} status{err:"bad s3cret"}}`,
			`tasks{spec{container{env:["A=[hidden]","TOKEN=[hidden]"] args:["-t","[hidden]"]}} status{err:"bad [hidden]"}}`},
		{"a variable that precedes its use", rights.ReadSocket(), &api.Service{},
			`spec{task{container{env:"DB_ROOT_PASSWORD=horse-staple" healthcheck{test:["CMD","ping-db","-phorse-staple"]}}}}`,
			`spec{task{container{env:"DB_ROOT_PASSWORD=[hidden]" healthcheck{test:["CMD","ping-db","-p[hidden]"]}}}}`},
		{"a password of another service in the stack", Reader(), &api.Service{},
			`spec{annotations{` + bank + `} task{container{args:"-xhunter22"}}}`,
			`spec{annotations{` + bank + `} task{container{args:"-x[hidden]"}}}`},
		{"credentials without a variable", rights.ReadSocket(), &api.ContainerSpec{},
			`args:["-u","ann:abc","-H","Authorization: Bearer abc"] mounts{volume_options{driver_config{options{key:"o" value:"pass=abc"}}}}`,
			`args:["-u","ann:[hidden]","-H","Authorization: Bearer [hidden]"]
			mounts{volume_options{driver_config{options{key:"o" value:"pass=[hidden]"}}}}`},
		{"what a proxy routes by", rights.ReadSocket(), &api.Task{},
			routed + `spec{networks{target:"proxy-net"} container{env:["A=customer-a","B_KEY=proxy-net","C_KEY=10.0.0.5"]}}`,
			routed + `spec{networks{target:"proxy-net"} container{env:["A=[hidden]","B_KEY=[hidden]","C_KEY=[hidden]"]}}`},
		{"a password that is part of Docker's label", Reader(), &api.Service{},
			`spec{annotations{` + shop + `} task{container{env:"PASSWORD=docker" args:"-xdocker"}}}`,
			`spec{annotations{` + shop + `} task{container{env:"PASSWORD=[hidden]" args:"-x[hidden]"}}}`},
		{"a mount's password with punctuation", Reader(), &api.Task{},
			`spec{container{mounts{volume_options{driver_config{options{key:"o" value:"pass=ab}c d,,e,vers=3"}}}}}}
			status{err:"data: pass=ab}c d,,e,vers=3: no such device"}`,
			`spec{container{mounts{volume_options{driver_config{options{key:"o" value:"pass=[hidden],vers=3"}}}}}}
			status{err:"data: pass=[hidden],vers=3: no such device"}`},
		{"names with other separators", Reader(), &api.Driver{},
			`options{key:"sftp-pass" value:"a"} options{key:"widget.key" value:"a"} options{key:"by-passenger" value:"a"}`,
			`options{key:"sftp-pass" value:"[hidden]"} options{key:"widget.key" value:"[hidden]"}
			options{key:"by-passenger" value:"a"}`},
		{"a process", Reader(), &api.ListServicesResponse{}, process + `{env:"A=1"}}}}}}`, process + `{env:"A=[hidden]"}}}}}}`},
		{"the previous spec", Reader(), &api.Service{},
			`previous_spec{task{container{env:"A=1"}}}`, `previous_spec{task{container{env:"A=[hidden]"}}}`},
		{"labels", Reader(), &api.Service{}, `spec{annotations{` + basicAuth + `}}`,
			`spec{annotations{labels{key:"traefik.http.middlewares.a.basicauth.users" value:"[hidden]"}}}`},
		{"labels on the socket", rights.ReadSocket(), &api.Service{}, `spec{annotations{` + basicAuth + `}}`, "="},
		{"driver options on the socket", rights.ReadSocket(), &api.Driver{},
			`options{key:"o" value:"user=a,password=b"}`, `options{key:"o" value:"user=a,password=[hidden]"}`},
		{"config contents", Reader(), &api.Config{}, `spec{data:"x"}`, `spec{}`},
		{"tokens and keys", ci, &api.Cluster{},
			`root_ca{ca_cert:"c" ca_key:"k" join_tokens{worker:"w"}} unlock_keys{key:"k"}`,
			`root_ca{ca_cert:"c" join_tokens{worker:"[hidden]" manager:"[hidden]"}}`},
		{"resources in a watch", Reader(), &api.WatchMessage{}, `events{object{resource{id:"r"}}}`, ""},
		{"logs", Reader(), &api.SubscribeLogsMessage{},
			`messages{context{service_id:"bank"} data:"using hunter22" attrs{key:"A" value:"1"}}`,
			`messages{context{service_id:"bank"} data:"using [hidden]" attrs{key:"A" value:"[hidden]"}}`},
		{"reasons", Reader(), &skep.ConvergenceResponse{},
			`services{key:"bank" value{reason:"hunter22 failed"}}`, `services{key:"bank" value{reason:"[hidden] failed"}}`},
		{"event causes", Reader(), &skep.EventsResponse{},
			`events{service_id:"bank" cause:"hunter22"}`, `events{service_id:"bank" cause:"[hidden]"}`},

		{"own objects", ci, &api.Service{}, `spec{annotations{` + shop + basicAuth + `} task{container{env:"TOKEN=1234"}}}`, "="},
		{"own configs", ci, &api.Config{}, `spec{annotations{` + shop + `} data:"x"}`, "="},
		{"the cluster's log options", ci, &api.Task{}, `service_id:"web" log_driver{options{key:"splunk-token" value:"t"}}`,
			`service_id:"web" log_driver{options{key:"splunk-token" value:"[hidden]"}}`},
		{"tasks", ci, &api.ListTasksResponse{},
			`tasks{service_id:"bank"} tasks{service_id:"web"} tasks{service_id:"gone" service_annotations{` + shop + `}} tasks{}`,
			`tasks{service_id:"web"} tasks{service_id:"gone" service_annotations{` + shop + `}}`},
		{"networks", ci, &api.ListNetworksResponse{},
			`networks{spec{annotations{name:"proxy"}}} networks{spec{annotations{name:"x"}}}`,
			`networks{spec{annotations{name:"proxy"}}}`},
		{"counts", ci, &api.ListServiceStatusesResponse{},
			`statuses{service_id:"bank" running_tasks:1} statuses{service_id:"web" running_tasks:1}`,
			`statuses{service_id:"bank"} statuses{service_id:"web" running_tasks:1}`},
		{"events", ci, &skep.EventsResponse{},
			`events{type:NODE} events{type:TASK} events{type:TASK service_id:"bank"} events{type:TASK service_id:"web"}`,
			`events{type:NODE} events{type:TASK service_id:"web"}`},
		{"claims", ci, &skep.ListClaimsResponse{},
			`claims{service:"bank_api"} claims{service:"shop_web"}`, `claims{service:"shop_web"}`},
		{"statistics", ci, &skep.StatsResponse{}, `tasks{service_id:"bank"} tasks{service_id:"web"}`, `tasks{service_id:"web"}`},
		{"names in remarks", ci, &skep.StackChange{},
			`warnings:"bank_api.1" neutral:"bank_api.1" standing:"bank_api.1" remarks{text:"bank_api.1" next:"bank_api.1"}`,
			`warnings:"[hidden].1" neutral:"[hidden].1" standing:"[hidden].1" remarks{text:"[hidden].1" next:"[hidden].1"}`},
		{"names in a plan", ci, &skep.StackPlan{},
			`problems{message:"used by \"shop_db_main\", bank_api.1, \"bank_net\" and \"shop_web\""}`,
			`problems{message:"used by [hidden], [hidden].1, [hidden] and \"shop_web\""}`},
	}
	s := swarm(t, &api.Service{Id: "web", Spec: Service(t, "shop", "shop_web", "")}).Read()
	for _, test := range tests {
		if test.want == "=" {
			test.want = test.in
		}
		parse := func(text string) proto.Message { return Merged(t, proto.Clone(test.message), text) }
		in := parse(test.in)
		got, err := newFilter(test.caller).message(s, in)
		if err != nil || !proto.Equal(got, parse(test.want)) {
			t.Errorf("%s: got %v, %v; want %s", test.name, got, err, test.want)
		}
		if !proto.Equal(in, parse(test.in)) {
			t.Errorf("%s: the original was modified", test.name)
		}
	}
}
