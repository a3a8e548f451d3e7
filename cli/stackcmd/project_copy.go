package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/project/filecopy/filecopyclient"
	"skep/internal/sys/escape"
)

// standardStream is the argument of cp for a tar archive on standard input or output.
const standardStream = "-"

// copyArguments are the two arguments of cp.
type copyArguments struct {
	service, remote, local string
	isUpload               bool
}

// splitCopyArgument returns the service that an argument names, or "" for a local path.
func splitCopyArgument(arg string) (service, path string) {
	service, path, hasColon := strings.Cut(arg, ":")
	if !hasColon || service == "" || strings.HasPrefix(arg, "/") || strings.HasPrefix(arg, ".") {
		return "", arg
	}
	return service, path
}

func parseCopyArguments(source, destination string) (copyArguments, error) {
	from, sourcePath := splitCopyArgument(source)
	to, destinationPath := splitCopyArgument(destination)
	switch {
	case sourcePath == "" || destinationPath == "":
		return copyArguments{}, errors.New("a path is empty")
	case from != "" && to != "":
		return copyArguments{}, errors.New("both arguments name a service; begin a local path that has a colon with ./")
	case from != "":
		return copyArguments{service: from, remote: sourcePath, local: destinationPath}, nil
	case to != "":
		return copyArguments{service: to, remote: destinationPath, local: sourcePath, isUpload: true}, nil
	}
	return copyArguments{}, errors.New("one argument must be SERVICE:PATH")
}

// copyCommand is one run of cp.
type copyCommand struct {
	*command.App
	copyArguments
	project                  ProjectFlags
	index                    uint32
	all, archive, followLink bool
}

// NewCopyCommand returns "swarmctl cp", which acts on a Compose project.
func NewCopyCommand(a *command.App) *cobra.Command {
	cp := &copyCommand{App: a}
	c := &cobra.Command{
		Use: "cp [flags] SOURCE DESTINATION", Short: "Copy files into or out of a service", Args: command.Arguments(2, 2),
		Long: `Copy a file or folder as 'docker compose cp' does. One argument is SERVICE:PATH.
The other is a local path, or - for a tar archive on standard input or output.

Files go into every replica, and come from the first. A source that ends in /.
stands for the contents of that folder. The service may be stopped.`,
		Example: "  swarmctl cp web:/app/report.pdf .\n  swarmctl cp ./media/. web:/app/media",
	}
	set := c.Flags()
	set.Uint32Var(&cp.index, "index", 0, "Use only replica `N`")
	set.BoolVar(&cp.all, "all", false, "Include the tasks of 'swarmctl run'")
	set.BoolVarP(&cp.archive, "archive", "a", false, "Give the files to the container's user")
	set.BoolVarP(&cp.followLink, "follow-link", "L", false, "If the source is a symbolic link, copy its target")
	cp.project.register(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if cp.copyArguments, err = parseCopyArguments(args[0], args[1]); err != nil {
			return command.UsageError(c, err)
		}
		if cp.local == standardStream && !cp.isUpload && output.IsTerminal(a.Out) {
			return command.UsageError(c, errors.New("- writes a tar archive: redirect it, or pipe it into tar"))
		}
		// Nothing can interrupt a read or write of the standard streams, so an interruption does not wait for the copy.
		finished := make(chan error, 1)
		go func() { finished <- cp.run(c.Context()) }()
		select {
		case err := <-finished:
			return err
		case <-c.Context().Done():
			return command.Exitf(command.ExitInterrupted, "interrupted; the copy is incomplete")
		}
	}
	return c
}

func (cp *copyCommand) run(ctx context.Context) error {
	_, services, err := ProjectServices(ctx, cp.App, cp.project, cp.service)
	if err != nil {
		return err
	}
	request := &skep.ListReplicasRequest{Task: &skep.TaskSelector{ServiceId: services[0].Id}, OneOffs: cp.all}
	if cp.index > 0 {
		request.Task.Instance = fmt.Sprint(cp.index)
	}
	client := skep.NewFileCopiesClient(cp.Conn.GRPC)
	listed, err := client.ListReplicas(ctx, request)
	if err != nil {
		return err
	}
	if cp.isUpload {
		return cp.upload(ctx, client, listed.Replicas)
	}
	return cp.download(ctx, client, listed.Replicas[0])
}

func (cp *copyCommand) download(ctx context.Context, client skep.FileCopiesClient, replica *skep.CopyReplica) error {
	remote := filecopyclient.Remote{Client: client, Replica: replica.Selector, Path: cp.remote}
	remote.LeftOut = func(file string) {
		fmt.Fprintf(cp.Err, "Left out %s: Docker does not copy the content of a secret, a config or a sent file\n", escape.Line(file))
	}
	options := &skep.CopyDownload{FollowLink: cp.followLink}
	if cp.local == standardStream {
		return remote.DownloadArchive(ctx, cp.Out, options)
	}
	if err := remote.Download(ctx, cp.local, options); err != nil {
		return err
	}
	cp.report(replica.Name+":"+cp.remote, cp.local)
	return nil
}

func (cp *copyCommand) upload(ctx context.Context, client skep.FileCopiesClient, replicas []*skep.CopyReplica) error {
	var send func(filecopyclient.Remote) error
	switch {
	case cp.local != standardStream:
		source, err := filecopyclient.FindSource(cp.local, cp.followLink)
		if err != nil {
			return err
		}
		send = func(to filecopyclient.Remote) error { return to.Upload(ctx, source, cp.archive) }
	case len(replicas) == 1:
		send = func(to filecopyclient.Remote) error { return to.UploadArchive(ctx, cp.In, cp.archive) }
	default:
		saved, size, err := saveInput(cp.In)
		if err != nil {
			return fmt.Errorf("save standard input for %d replicas: %w", len(replicas), err)
		}
		defer saved.Close()
		send = func(to filecopyclient.Remote) error {
			return to.UploadArchive(ctx, io.NewSectionReader(saved, 0, size), cp.archive)
		}
	}
	for _, replica := range replicas {
		if err := send(filecopyclient.Remote{Client: client, Replica: replica.Selector, Path: cp.remote}); err != nil {
			return err
		}
		cp.report(cp.local, replica.Name+":"+cp.remote)
	}
	return nil
}

func (cp *copyCommand) report(source, destination string) {
	fmt.Fprintf(cp.Err, "Copied %s to %s\n", escape.Line(source), escape.Line(destination))
}

// saveInput copies in to a temporary file, which disappears when it is closed.
func saveInput(in io.Reader) (_ *os.File, size int64, _ error) {
	file, err := os.CreateTemp("", "swarmctl-cp-")
	if err != nil {
		return nil, 0, err
	}
	if err = os.Remove(file.Name()); err == nil {
		size, err = io.Copy(file, in)
	}
	if err != nil {
		file.Close()
		return nil, 0, err
	}
	return file, size, nil
}
