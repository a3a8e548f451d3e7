package compose

import (
	"github.com/docker/cli/cli/compose/types"
)

// reportMerge warns where Docker's rules for override files lose or garble a setting.
func (s serviceBuilder) reportMerge() {
	if s.extras.healthTests > 1 {
		s.warnf(s.at(s.key+".healthcheck.test"), "appended to the test of an earlier file, as docker stack deploy does; set it in only one file")
	}
	for name, merged := range map[string]bool{
		"init": valueOr(s.Init, false), "read_only": s.ReadOnly, "stdin_open": s.StdinOpen, "tty": s.Tty,
		"healthcheck.disable": s.HealthCheck != nil && s.HealthCheck.Disable,
	} {
		if key := join(s.key, name); merged && s.setToFalse[key] {
			s.warnf(s.at(key), "ignored: as in docker stack deploy, false does not override true; set the key in only one file")
		}
	}
	at, set := s.find(s.key + ".logging.options")
	lost := set && s.Logging != nil && len(s.Logging.Options) == 0
	if lost && at.File == s.at(s.key+".logging").File && at.File != s.documents[0].file {
		s.warnf(at, "ignored: as in docker stack deploy, options are merged only if the earlier file has some; set logging in only one file")
	}
	s.reportDroppedPorts()
}

func (s serviceBuilder) reportDroppedPorts() {
	identify := func(p types.ServicePortConfig) portID {
		if p.Published != 0 {
			p.Target = 0
		}
		return idOf(p)
	}
	kept := map[portID]bool{}
	for _, p := range s.Ports {
		kept[identify(p)] = true
	}
	for _, p := range s.extras.ports {
		if id := identify(p); !kept[id] {
			s.warnf(s.at(s.key+".ports"), "%d:%d/%s is dropped: like docker stack deploy, merging files keeps one entry per published port; define the service in only one file",
				p.Published, p.Target, id.protocol)
		}
	}
}
