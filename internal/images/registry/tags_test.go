package registry

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// slowLister sends an endless list, and takes its own duration for each page.
type slowLister time.Duration

func (l slowLister) Tags(ctx context.Context, _ string, receive func([]string) error) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Duration(l)):
		}
		if err := receive(slices.Repeat([]string{"1.0"}, tagsPerPage)); err != nil {
			return err
		}
	}
}

func TestListThatOutlastsItsTimeIsCut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		perPage time.Duration
		pages   int
		want    error
	}{
		{700 * time.Millisecond, 42, errTooManyTags},
		{time.Hour, 0, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			tags, err := readTags(ctx, slowLister(c.perPage), "")
			if len(tags) != c.pages*tagsPerPage || !errors.Is(err, c.want) {
				t.Errorf("%v for each page: got %d tags, %v", c.perPage, len(tags), err)
			}
		})
	}
}
