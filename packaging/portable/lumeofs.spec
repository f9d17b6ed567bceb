# SPDX-License-Identifier: Apache-2.0
# `wrap` supplies the tree, the list of its files, the scripts and the macros lumeo_*.
# The files stay as they are in the tarball.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w%{lumeo_level}.gzdio

Name: lumeofs
Version: %{lumeo_version}
Release: 1
Summary: Distributed file system
License: Apache-2.0 and the licences in /usr/share/licenses/lumeofs
# The bundled libraries must neither be offered to other packages nor be required from them.
AutoReqProv: no
Requires: libc.so.6(GLIBC_%{lumeo_glibc})(64bit), fuse3
Requires(post): systemd, coreutils
Requires(postun): findutils
Provides: %{lumeo_parts}

%description
LumeoFS is a distributed POSIX file system for Linux. A cluster of three
hosts stays available when one fails.

This package contains both servers, the FUSE client, the S3 gateway and the
C library, with all libraries but glibc.

%install
cp -al %{lumeo_place}/root/. %{buildroot}

%post -f %{lumeo_place}/post

%preun -f %{lumeo_place}/preun

%postun -f %{lumeo_place}/postun

%files -f %{lumeo_place}/files
