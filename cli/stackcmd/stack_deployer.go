package stackcmd

import (
	"context"
	"slices"

	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/stack/deploy/deployclient"
)

// deployer runs the steps of package deployclient for one command, and prints what they report.
type deployer struct {
	*command.App
	steps *deployclient.Client
	notes noteMemory
	// fileFlag is the flag with which the command names a Compose file.
	fileFlag string
}

func newDeployer(a *command.App) *deployer {
	d := &deployer{App: a, fileFlag: "-f"}
	d.steps = a.DeployClient()
	d.steps.Upload, d.steps.Report = uploader(a), d
	return d
}

// uploader returns the function with which a deploy uploads images.
func uploader(a *command.App) func(context.Context, *shippedclient.Push) (string, error) {
	return func(ctx context.Context, p *shippedclient.Push) (string, error) { return uploadImages(ctx, a, p) }
}

// stackClient returns the client for a command that reads no files, and so has no notes to remember.
func stackClient(a *command.App) *deployclient.Client { return newDeployer(a).steps }

// load is the step Load. If the files are invalid, it prints their warnings.
func (d *deployer) load(ctx context.Context, options deployclient.LoadOptions) (*deployclient.Project, error) {
	options.Stdin = d.In
	project, err := d.steps.Load(ctx, options)
	if err != nil {
		return nil, explainInvalid(d.App, err)
	}
	return project, datacmd.RefuseReplacedCopy(project.Files)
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
	_, err := d.Conn.Dial()
	if err != nil {
		d.WarnOfFiles(s.Warnings)
		return err
	}
	nameSubject(d.App, s.Name, s.Files...)
	d.notes = notesOfLastSuccess(s.Swarm.StoredDeploys())
	return nil
}

// checkFiles prints the new warnings about the files, and fails if this swarm cannot take them.
func (d *deployer) checkFiles(ctx context.Context, s *deployclient.Selection) error {
	warnings := s.Warnings
	if d.Conn.IsRemote() {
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
	return d.Conn.RequireRelease(ctx)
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
	printFurtherObstacles(d.App.Console, p.Plan)
	return p.Request().Refusal(p.Plan)
}

// refuseProblemsUnlessComposeRuns is for a command that goes on beside Compose, and then reports the problems itself.
func (d *deployer) refuseProblemsUnlessComposeRuns(p *deployclient.Planned) error {
	if p.Plan.ComposeMustStop != "" {
		return nil
	}
	return d.refuseProblems(p)
}
