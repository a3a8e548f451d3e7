package model_test

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/model"
)

func TestDemotionCountsOnlyVoters(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		members string // upper case: voter; lower case: learner; trailing !: unreachable
		demoted string // members already being demoted
		demote  string
		wantErr string // expected error, or "" if allowed
	}{
		"the second of two":                        {"AB", "", "B", ""},
		"only manager":                             {"A", "", "A", "attempting to demote the last manager of the swarm: promote another node first"},
		"one of three with another unreachable":    {"ABC!", "", "B", `demoting node "B" would leave 1 reachable managers of 2 (0 more are being demoted)`},
		"unreachable voter":                        {"ABC!", "", "C", ""},
		"first unreachable learner":                {"Ac!d!", "", "c", ""},
		"second unreachable learner":               {"Ac!d!", "c", "d", ""},
		"reachable learner does not count":         {"ABC!d", "", "B", `demoting node "B" would leave 1 reachable managers of 2 (0 more are being demoted)`},
		"one of two with unreachable learners":     {"ABc!d!", "", "B", ""},
		"only voter":                               {"Acd", "c", "A", "the others are being demoted (1) or still catching up (2); promote another node"},
		"the last of two, as the other is demoted": {"AB", "B", "A", "the others are being demoted (1) or still catching up (0)"},
		"learner without quorum":                   {"AB!c", "", "c", "would leave 1 reachable managers of 2"},
		"non-member":                               {"AB", "", "X", `node "X" is not a member of raft`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var members []*api.RaftMember
			var learners []uint64
			for i, c := range test.members {
				if c == '!' {
					members[len(members)-1].Status = &api.RaftMemberStatus{Reachability: api.RaftMemberStatus_UNREACHABLE}
					continue
				}
				members = append(members, &api.RaftMember{RaftId: uint64(i + 1), NodeId: string(c)})
				if c >= 'a' {
					learners = append(learners, uint64(i+1))
				}
			}
			err := model.CheckDemotion(&api.Node{Id: test.demote, Role: api.NodeRole_MANAGER}, members, learners, len(members), func(id string) (api.NodeRole, bool) {
				if strings.Contains(test.demoted, id) {
					return api.NodeRole_WORKER, true
				}
				return api.NodeRole_MANAGER, true
			})
			if (err == nil) != (test.wantErr == "") || !strings.Contains(fmt.Sprint(err), test.wantErr) && err != nil {
				t.Errorf("got %v, want %q", err, test.wantErr)
			}
		})
	}
}
