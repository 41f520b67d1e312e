//! Attacks from inside containers, one test for each class of vulnerability that runc or crun has had.

mod filesystem;
mod image;
mod processes;
mod seccomp;

use filesystem::*;
use processes::*;
use seccomp::*;

use crate::world::Test;

tests! {
    init_gives_no_access_to_the_host, init_forwards_signals_and_the_exit_code,
    a_shared_pid_namespace_gives_no_access_to_the_host, exec_sessions_give_no_access_to_the_host,
    a_program_cannot_execute_the_host_binary, no_descriptor_leaks_into_a_container,
    the_working_directory_cannot_be_a_magic_link, libraries_of_the_image_are_not_loaded_by_the_runtime,
    the_agents_capabilities_and_groups_are_not_inherited,
    cgroups_are_read_only, a_container_cannot_raise_its_memory_limit, kernel_files_are_masked_or_read_only,
    kernel_directories_of_an_image_cannot_be_links, volumes_cannot_cover_kernel_directories,
    a_link_swapped_into_a_volume_does_not_redirect_a_mount, links_in_volumes_work,
    a_replaced_ptmx_is_not_used_as_a_terminal, a_mounted_device_node_cannot_be_modified,
    seccomp_follows_capabilities, seccomp_covers_exec_sessions, seccomp_is_as_strict_as_dockers,
    setuid_programs_and_file_capabilities_work,
}

/// Tests that are skipped in rootless mode, with the reason.
pub(crate) const NEEDS_ROOT: [(&str, &str); 7] = [
    ("a_shared_pid_namespace_gives_no_access_to_the_host", "rootless agents do not offer pidMode"),
    ("the_agents_capabilities_and_groups_are_not_inherited", "a rootless agent has no capabilities"),
    ("cgroups_are_read_only", "rootless containers have no cgroups"),
    ("a_container_cannot_raise_its_memory_limit", "rootless containers have no cgroups"),
    ("a_mounted_device_node_cannot_be_modified", "root owns the device nodes"),
    ("seccomp_is_as_strict_as_dockers", "Docker Engine requires root"),
    ("setuid_programs_and_file_capabilities_work", "rootless containers have one user"),
];

/// Tests that also run with cgroup v2.
pub(crate) const UNDER_VERSION_2: [&str; 2] =
    ["cgroups_are_read_only", "kernel_files_are_masked_or_read_only"];
