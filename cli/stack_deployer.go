package cli

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"skep/internal/images/shipped/shippedclient"
	"skep/internal/stack/deploy/deployclient"
)

// deployer runs the steps of package deployclient for one command, and prints what they report.
type deployer struct {
	*app
	steps *deployclient.Client
	notes noteMemory
	// fileFlag is the flag with which the command names a Compose file.
	fileFlag string
}

func (a *app) newDeployer() *deployer {
	d := &deployer{app: a, fileFlag: "-f"}
	d.steps = a.deployClient()
	d.steps.Upload, d.steps.Report = a.uploader(), d
	return d
}

// uploader returns the function with which a deploy uploads images.
func (a *app) uploader() func(context.Context, *shippedclient.Push) (string, error) {
	return func(ctx context.Context, p *shippedclient.Push) (string, error) { return a.push(ctx, p) }
}

// deployClient returns a client that can read what the swarm has of a stack. A deploy also needs its Upload and Report.
func (a *app) deployClient() *deployclient.Client {
	return &deployclient.Client{
		Conn: currentConn{a.conn}, Retrying: patientConn{currentConn{a.conn}},
		IsRemote: a.conn.isRemote, LocalNodeID: a.localNodeID, ListDeploys: a.listDeploys,
		Progress: a.Err,
	}
}

// stackClient returns the client for a command that reads no files, and so has no notes to remember.
func (a *app) stackClient() *deployclient.Client { return a.newDeployer().steps }

// patientConn is currentConn, and repeats a request that the swarm cannot handle yet. A failure to connect is final.
type patientConn struct{ currentConn }

func (c patientConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	conn, err := c.dial()
	if err != nil {
		return err
	}
	return retryingConn{conn, c.notices}.Invoke(ctx, method, request, response, options...)
}

// load is the step Load. If the files are invalid, it prints their warnings.
func (d *deployer) load(ctx context.Context, options deployclient.LoadOptions) (*deployclient.Project, error) {
	options.Stdin = d.In
	project, err := d.steps.Load(ctx, options)
	if err != nil {
		return nil, d.explainInvalid(err)
	}
	return project, refuseReplacedCopy(project.Files)
}

// selectServices is the step Select. It names the stack, and checks the files of the selected services.
func (d *deployer) selectServices(ctx context.Context, project *deployclient.Project, scope deployclient.Scope) (*deployclient.Selection, error) {
	selection, err := d.steps.Select(project, scope)
	if err != nil {
		return nil, err
	}
	if err := d.introduce(selection); err != nil {
		return nil, err
	}
	return selection, d.checkFiles(ctx, selection)
}

// introduce names the stack, and finds out which of its notes are new. Without a swarm, it prints the files' warnings.
func (d *deployer) introduce(s *deployclient.Selection) error {
	_, err := d.conn.dial()
	if err != nil {
		d.WarnOfFiles(s.Warnings)
		return err
	}
	d.nameSubject(s.Name, s.Files...)
	d.notes = notesOfLastSuccess(s.Swarm.StoredDeploys())
	return nil
}

// checkFiles prints the new warnings about the files, and fails if this swarm cannot take them.
func (d *deployer) checkFiles(ctx context.Context, s *deployclient.Selection) error {
	warnings := s.Warnings
	if d.conn.isRemote() {
		if err := s.RefuseLocalPaths(); err != nil {
			return err // the warnings would say that these services run on this machine
		}
		ofOverride, err := d.checkOverride(ctx, &s.Project)
		if err != nil {
			return err
		}
		warnings = slices.Concat(warnings, ofOverride)
	}
	d.WarnOfFiles(warnings)
	if err := s.RefuseNewExposures(); err != nil {
		return err
	}
	if s.IsCompose() {
		if err := d.checkEngines(s); err != nil {
			return err
		}
	}
	return d.conn.requireRelease(ctx)
}

func (d *deployer) checkEngines(s *deployclient.Selection) error {
	nodes, err := s.Swarm.Nodes()
	if err != nil {
		return err
	}
	warnings, err := s.CheckEngines(nodes)
	d.WarnOfFiles(warnings)
	return err
}

// refuseProblems returns the error for a plan with problems, after printing what else stands in the way.
func (d *deployer) refuseProblems(p *deployclient.Planned) error {
	if len(p.Plan.Problems) == 0 {
		return nil
	}
	d.printFurtherObstacles(p.Plan)
	return p.Request().Refusal(p.Plan)
}

// refuseProblemsUnlessComposeRuns is for a command that goes on beside Compose, and then reports the problems itself.
func (d *deployer) refuseProblemsUnlessComposeRuns(p *deployclient.Planned) error {
	if p.Plan.ComposeMustStop != "" {
		return nil
	}
	return d.refuseProblems(p)
}
