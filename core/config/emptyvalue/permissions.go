package emptyvalue

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
)

var (
	publishSide   = []string{"publish", "pub", "import"}
	subscribeSide = []string{"subscribe", "sub", "export"}

	// userPermissions are the names of a user's permissions.
	userPermissions = []string{"permissions", "permission", "authorization"}
)

// isPermissionsBlock reports whether a key of the named block holds permissions.
func isPermissionsBlock(block, key string) bool {
	isOwn := key == "permissions" || key == "permission" || block == "users" && key == "authorization"
	return isOwn || key == "default_permissions" || key == "default_permission"
}

// checkPermissions refuses the empty blocks and allow lists that permit every subject.
func (f *Findings) checkPermissions(field option.Field) {
	block, syntax := field.Value, snippet.For(field.Pos.File)
	if isEmptyBlock(block) {
		all := snippet.Block(field.Key, snippet.Set("publish", ">"), snippet.Set("subscribe", ">"))
		f.Unprotected.Errorf(field.Pos, "%q is empty, so it permits every subject: fill it in. "+
			"If that is meant, write %s", field.Key, syntax.Format(all))
	}
	if lacksIncludedEntries(block) {
		f.Unprotected.Errorf(field.Pos, "%q includes a file that is missing or empty, so it may permit more than it "+
			"should: restore that file. To do without its restrictions, remove its include", field.Key)
	}
	if has(block, "streams", "kv", "objects") { // with rights, an empty list permits nothing
		return
	}
	responses := member(block, "allow_responses", "publish_allow_responses")
	allowsResponses := responses != nil && (responses.Bool || responses.Kind == option.Map)
	for _, side := range block.Fields {
		key := strings.ToLower(side.Key)
		switch {
		case slices.Contains(publishSide, key) && allowsResponses: // only responses are left
		case !slices.Contains(publishSide, key) && !slices.Contains(subscribeSide, key):
		case isEmptyBlock(side.Value), hasVoidAllowList(side.Value):
			f.Unprotected.Errorf(side.Pos, `%q lists no allowed subject, so it permits all that it does not deny. `+
				`To permit none, write %s. If all are meant, put ">" into its list of allowed subjects`,
				side.Key, syntax.Format(snippet.Block(side.Key, snippet.Set("deny", ">"))))
		}
	}
}

// checkIncludedRestrictions refuses a user without permissions, or a rule of a login without them or without a
// condition, if it lacks a file that may have held them. list is the name of the list that has the entry.
func (f *Findings) checkIncludedRestrictions(list string, entry *option.Value) {
	hasPermissions := has(entry, userPermissions...)
	isOpenUser := list == "users" && has(entry, "user", "username", "nkey") && !hasPermissions
	isOpenRule := list == "rules" && (!hasPermissions || !has(entry, "claims", "groups"))
	if entry.Kind == option.Map && entry.BlankInclude && (isOpenUser || isOpenRule) {
		f.Unprotected.Errorf(entry.Pos, "this entry of %q includes a file that is missing or empty, so it may permit "+
			"more than it should: restore that file. To do without its restrictions, remove its include", list)
	}
}

// checkIncludedDefaults refuses an account or an authorization block with a user who has no permissions, if the block
// lacks a file that may have held its default permissions.
func (f *Findings) checkIncludedDefaults(block *option.Value) {
	users := member(block, "users")
	if !block.BlankInclude || users == nil || has(block, "default_permissions", "default_permission", "permissions") {
		return
	}
	isUnrestricted := func(user *option.Value) bool { return !has(user, userPermissions...) }
	if slices.ContainsFunc(users.List, isUnrestricted) {
		f.Unprotected.Errorf(block.Pos, "this block includes a file that is missing or empty, so its users may lack "+
			"their default permissions: restore that file. To do without them, remove its include")
	}
}

// lacksIncludedEntries reports whether an include has added nothing beside other entries, at any depth.
func lacksIncludedEntries(v *option.Value) bool {
	inField := func(f option.Field) bool { return lacksIncludedEntries(f.Value) }
	return v.EmptyInclude && len(v.Fields) > 0 || slices.ContainsFunc(v.Fields, inField)
}

// hasVoidAllowList reports whether one side of a user's permissions has an empty list that counts as absent.
func hasVoidAllowList(side *option.Value) bool {
	if isEmptyList(side) {
		return true
	}
	allow, deny := member(side, "allow"), member(side, "deny")
	isAll := func(v *option.Value) bool { return v.Text == ">" }
	deniesAll := deny != nil && (isAll(deny) || slices.ContainsFunc(deny.List, isAll))
	return allow != nil && isEmptyList(allow) && !deniesAll && !has(side, "allow_topics", "authorize")
}

// isEmptyBlock and isEmptyList leave an empty include to checkField.
func isEmptyBlock(v *option.Value) bool {
	return v.Kind == option.Map && len(v.Fields) == 0 && !v.EmptyInclude
}

func isEmptyList(v *option.Value) bool {
	return v.Kind == option.List && len(v.List) == 0 && !v.EmptyInclude
}
