package readiness

import (
	"context"
	"net/http"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
)

// requestTimeout is how long a task may take to answer.
const requestTimeout = 10 * time.Second

// answerKind classifies what a task answers for its sites. Of several, the greatest decides.
type answerKind int

const (
	answerPending answerKind = iota // no request has returned yet
	answerGood
	answerIncomparable // it is not good, but neither is that of the old task, or a node cannot send the request
	answerUnavailable  // 503
	answerNone
	answerError
)

type answer struct {
	kind   answerKind
	status int
}

func answerOf(a *skep.SiteAnswer) answer {
	switch status := int(a.GetStatus()); status {
	case 0:
		return answer{answerNone, status}
	case http.StatusServiceUnavailable:
		return answer{answerUnavailable, status}
	case http.StatusInternalServerError, http.StatusBadGateway, http.StatusGatewayTimeout:
		return answer{answerError, status}
	default:
		return answer{answerGood, status}
	}
}

// requestSites asks the candidate, and its predecessor only if an answer is not good. It adds the hosts for which that
// has answered well to served, so that one failure of the old task does not let a broken one pass.
func (w *Watcher) requestSites(ctx context.Context, c candidate, served map[string]bool) answer {
	requests := c.requests(c.task)
	replies, err := w.send(ctx, c.task, requests)
	if err != nil {
		return answer{}
	}
	if replies == nil {
		return answer{kind: answerIncomparable}
	}
	worst, old := answer{kind: answerGood}, c.predecessor()
	for i, reply := range replies {
		a, host := answerOf(reply), requests[i].Host
		if a.kind != answerGood && !served[host] && old != nil {
			before, err := w.send(ctx, old, c.requests(old)[i:i+1])
			if err != nil {
				return a // the silence of the old task's node excuses nothing
			}
			served[host] = before != nil && answerOf(before[0]).kind == answerGood
		}
		if a.kind != answerGood && !served[host] {
			a.kind = answerIncomparable
		}
		if a.kind > worst.kind {
			worst = a
		}
	}
	return worst
}

// send returns an answer for each request, or nil if the task's node is unpaired or too old to send them.
func (w *Watcher) send(ctx context.Context, to *api.Task, requests []*skep.SiteRequest) ([]*skep.SiteAnswer, error) {
	machine := machineOf(w.Store.Read(), to)
	if !machine.Paired() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout+nodeTimeout)
	defer cancel()
	request := &skep.NodeRequestSites{ProxyTaskId: to.GetId(), Requests: requests, Timeout: durationpb.New(requestTimeout), Direct: true}
	reply, err := w.Ask(ctx, machine, &skep.ManagerMessage{Message: &skep.ManagerMessage_RequestSites{RequestSites: request}})
	if answers := reply.GetSiteAnswers(); answers.GetDirect() && len(answers.Answers) == len(requests) {
		return answers.Answers, nil
	}
	return nil, err
}
