package readiness

import (
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/model"
)

// knownToBindHostName reports whether the task can pass its health check on an address that no proxy reaches.
func (c candidate) knownToBindHostName() bool {
	return c.ports() != "" && site.Stored(c.s)[c.service.GetId()].GetBindsHostName()
}

// drewWrongAddress reports whether a task that waits for its port has bound it on a network without a proxy.
// Waiting cannot help it, but another task may have more luck.
func (c candidate) drewWrongAddress(w state.Wait, r reading) bool {
	if w.For != state.ForPort || !c.isServer {
		return false
	}
	proxies := site.Proxies(c.s)
	return c.server.BindsHostName(c.task, r.sockets, proxies) && !c.server.CanAnswerSome(c.task, r.sockets, proxies)
}

// drawsAgain reports whether such a task is replaced at once, as after a crash. That of an update first gets its time.
func (c candidate) drawsAgain(w state.Wait, r reading) bool {
	return !model.Updating(c.service) && !w.AtWork && c.drewWrongAddress(w, r)
}
