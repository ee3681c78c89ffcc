#!/usr/bin/env bash
# The steps of the release workflow: ./kindred publish STEP TAG.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

readonly CHART=conf/helm/kindred/Chart.yaml
readonly PACKAGE=build/package

fail() {
  printf 'kindred: %s\n' "$*" >&2
  exit 1
}

# Prints this version's section of the changelog.
changes() {
  awk -F '[ ,]' -v version="$version" '/^## / { inside = ($2 == version); next } inside' CHANGELOG.md
}

check_version() {
  local field
  [ "$tag" = "v$version" ] || fail "the tag is $tag, but CMakeLists.txt has version $version; use the tag v$version"
  for field in "version: $version" "appVersion: \"$version\""; do
    grep -qxF "$field" $CHART || fail "$CHART has another version; set $field"
  done
  [ -n "$(changes)" ] || fail "CHANGELOG.md does not describe this version; add the section '## $version'"
}

check_package() {
  : "${GITHUB_REPOSITORY:?set it to OWNER/NAME}" "${GH_TOKEN:?set it to a GitHub token that may publish}"
  (cd $PACKAGE && grep -qF "_${version}" SHA256SUMS && sha256sum --check --strict SHA256SUMS) ||
    fail "$PACKAGE does not hold intact packages of version $version; run ./kindred package"
  image=ghcr.io/${GITHUB_REPOSITORY,,}:$version
}

publish_image() {
  docker build --file conf/Dockerfile --build-context package=$PACKAGE --tag "$image" \
    --label "org.opencontainers.image.source=https://github.com/$GITHUB_REPOSITORY" \
    --label "org.opencontainers.image.version=$version" .
  docker run --rm "$image" --version || fail "the server does not run in $image, so the image was not pushed"
  docker login ghcr.io --username "${GITHUB_ACTOR:?set it to the owner of the token}" --password-stdin <<<"$GH_TOKEN"
  docker push "$image"
}

publish_files() {
  local files notes
  mapfile -t files < <(sed -E 's/^[0-9a-f]+ [ *]//' $PACKAGE/SHA256SUMS)
  # The changelog's relative links must lead to the tagged files.
  notes=$(changes | sed -E "s|\]\(([^):]+)\)|](https://github.com/$GITHUB_REPOSITORY/blob/$tag/\1)|g")
  cd $PACKAGE
  gh release create "$tag" --repo "$GITHUB_REPOSITORY" --verify-tag --title "Kindred $version" --notes-file - \
    SHA256SUMS "${files[@]}" <<TEXT
The image is \`$image\`. Verify downloads with \`sha256sum --check --ignore-missing SHA256SUMS\`.
$notes
TEXT
}

[[ $# -eq 2 && $1 =~ ^(check|image|files)$ ]] || fail "usage:
  ./kindred publish check TAG   check that the tag, the chart and the changelog have the project's version
  ./kindred publish image TAG   build the image from $PACKAGE, and push it to ghcr.io
  ./kindred publish files TAG   create a GitHub release with the files in $PACKAGE"
tag=$2
version=$(sed -nE 's/^project\(kindred VERSION ([0-9.]+).*/\1/p' CMakeLists.txt)
check_version
echo "The tag $tag matches the project's version."
if [ "$1" != check ]; then
  check_package
  "publish_$1"
fi
