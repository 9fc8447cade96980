# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
# Enters a temporary folder in which `apt-get -c ../apt.conf` downloads from one Debian release. It needs no root, and leaves the
# system's package lists alone.
enter_private_apt() { # release, and "deb", "deb-src" or both
    # shellcheck disable=SC2016 # apt expands it
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Component: main' | sed -n 1p)
    if [[ -z $mirror ]]; then
        echo "${0##*/}: apt knows no Debian mirror; run apt-get update"
        exit 1
    fi
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    cd "$work" || exit
    mkdir -p lists/partial empty download
    chmod 755 .
    ((EUID != 0)) || chown _apt download # root's apt downloads as this user
    for type in "${@:2}"; do
        echo "$type [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages,Sources] $mirror $1 main"
    done >sources.list
    cat >apt.conf <<END
Dir::Etc::SourceList "$work/sources.list";
Dir::Etc::SourceParts "$work/empty";
Dir::State::Lists "$work/lists";
Dir::State::status "/dev/null";
Dir::Cache "$work";
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
END
    apt-get -qq -c apt.conf update --error-on=any
    cd download || exit
}
