package ipv6relay

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/internal/engine/localengine"
)

const (
	// processName is the first argument under which swarmd runs [Main].
	processName = "skep-ipv6-relay"
	// fileDescriptor is where the relay inherits its file.
	fileDescriptor = 3
	// idleInterval is how often an idle relay checks its file and its table.
	idleInterval = 5 * time.Second
	// engineRetry is short, because a booting engine may soon start tasks.
	engineRetry = 500 * time.Millisecond
)

var (
	errReplaced = errors.New("another relay has taken over")
	errRemoved  = errors.New("the relay's file has been deleted")
)

// IsRelay reports whether this process was started as the relay. Its main function must then call [Main].
func IsRelay() bool { return os.Args[0] == processName && len(os.Args) == 3 }

// Main runs the relay until it loses its file, and returns the exit status.
func Main() int {
	syscall.CloseOnExec(fileDescriptor)
	file := &ownFile{File: os.NewFile(fileDescriptor, os.Args[2])}
	engine, err := localengine.New(os.Args[1])
	if err != nil {
		return 1 // swarmd has accepted the same socket
	}
	defer func() { _ = engine.Close() }()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	p := &process{file: file, engine: engine, server: newServer(), tasks: map[string]*task{}}
	p.listenErr = p.server.listen(ctx)
	var serving sync.WaitGroup
	serving.Go(func() { p.server.serve(ctx) })

	end := p.run(ctx)
	p.server.close()
	if errors.Is(end, errRemoved) {
		_ = p.table.remove(ctx) // the relay exits next, and has no caller for the error
		cancel()
	}
	serving.Wait()
	return 0
}

// process is the state of the relay. One goroutine owns it.
type process struct {
	file   *ownFile
	engine *localengine.Engine
	server *server
	table  table
	// listenErr says why the server does not run.
	listenErr error
	// tasks holds the containers that have ports for IPv6 visitors, by ID.
	tasks map[string]*task
	// bridges names the interfaces from which the machine's own containers connect.
	bridges []string
}

// run returns errReplaced or errRemoved. While the engine does not answer, the table stays as it is.
func (p *process) run(ctx context.Context) error {
	for {
		_ = p.follow(ctx) // swarmd reports an engine that does not answer
		if err := p.file.check(); err != nil {
			return err
		}
		<-time.After(engineRetry)
	}
}

// follow keeps the server and the table in line with the engine's containers, until the engine fails or the file is lost.
func (p *process) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream := p.subscribe(ctx)
	if err := p.listTasks(ctx); err != nil {
		return err
	}
	for {
		if err := p.file.check(); err != nil {
			return err
		}
		wait, err := p.sync(ctx, time.Now())
		p.file.report(err)
		select {
		case err := <-stream.Err:
			return err
		case event := <-stream.Messages:
			if err := p.handle(ctx, event); err != nil {
				return err
			}
		case id := <-p.server.refusedBy:
			if t := p.tasks[id]; t != nil {
				t.recheckListeners(time.Now())
			}
		case <-time.After(wait):
		}
	}
}

func (p *process) handle(ctx context.Context, event events.Message) error {
	if event.Type == events.NetworkEventType {
		p.bridges = dockerBridges()
	}
	if !localengine.IsTaskEvent(event) {
		return nil
	}
	return p.inspect(ctx, event.Actor.ID)
}

// sync updates the server's targets and the nftables table from the tasks. It returns the delay until the next sync is
// due.
func (p *process) sync(ctx context.Context, now time.Time) (time.Duration, error) {
	wait, problems := idleInterval, []error{}
	for id, t := range p.tasks {
		if t.isAbandoned(now) {
			delete(p.tasks, id)
			continue
		}
		wait = min(wait, t.watchListeners(now))
		problems = append(problems, t.problem)
	}
	wanted := rulesOf(p.tasks, p.listenErr == nil)
	p.server.setTargets(wanted.relayed)
	if len(p.tasks) > 0 {
		problems = append(problems, p.listenErr)
	}
	fallback := rulesOf(p.tasks, false)
	problems = append(problems, p.table.set(ctx, wanted.script(p.server.port, p.bridges), fallback.script(0, p.bridges)))
	return wait, errors.Join(problems...)
}

// ownFile is the relay's file, under the name that it had at the start.
type ownFile struct {
	*os.File
	reported string
}

// check returns errReplaced or errRemoved if the name no longer leads to the file.
func (f *ownFile) check() error {
	named, err := os.Stat(f.Name())
	if errors.Is(err, fs.ErrNotExist) {
		return errRemoved
	}
	own, ownErr := f.Stat()
	isKnown := err == nil && ownErr == nil
	if isKnown && !os.SameFile(named, own) {
		return errReplaced
	}
	return nil
}

// report replaces what follows the first line, for swarmd to log.
func (f *ownFile) report(problem error) {
	var lines []string
	if problem != nil {
		lines = strings.Split(problem.Error(), "\n")
		slices.Sort(lines)
	}
	text := strings.Join(lines, "; ")
	if text == f.reported {
		return
	}
	const maxIdentityLen = 4096
	content, _ := io.ReadAll(io.NewSectionReader(f, 0, maxIdentityLen)) // without the line, the next swarmd replaces this relay
	identity, _, _ := strings.Cut(string(content), "\n")
	if n, err := f.WriteAt([]byte(identity+"\n"+text), 0); err == nil {
		_ = f.Truncate(int64(n)) // at worst, the end of an older problem remains
		f.reported = text
	}
}
