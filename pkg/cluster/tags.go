package cluster

import (
	"fmt"
	"slices"
	"strconv"
)

// MaxTags is how many tags a container may have.
const MaxTags = 32

var tagRE = lazyRegexp(`^\w[\w+.-]{0,62}$`)

// ValidateTag checks one tag. The error is an [InvalidError].
func ValidateTag(tag string) error {
	if !tagRE().MatchString(tag) {
		return &InvalidError{"tag", tag, "not a tag", "use 1 to 63 letters, digits and '_', and after the first also '-', '+' and '.'"}
	}
	return nil
}

func checkTags(p Param, s *Spec) error {
	if len(s.Tags) > MaxTags {
		return &InvalidError{p.Flag, strconv.Itoa(len(s.Tags)), fmt.Sprintf("more than %d tags", MaxTags), "give fewer"}
	}
	for i, tag := range s.Tags {
		if err := ValidateTag(tag); err != nil {
			return err
		}
		if slices.Contains(s.Tags[:i], tag) {
			return &InvalidError{p.Flag, tag, "given twice", "give each tag once"}
		}
	}
	return nil
}

// HasTags tells whether the container has every one of tags.
func (s Spec) HasTags(tags []string) bool {
	return !slices.ContainsFunc(tags, func(tag string) bool { return !slices.Contains(s.Tags, tag) })
}
