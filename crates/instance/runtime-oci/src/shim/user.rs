//! Resolves a container's user against the image's own `/etc/passwd` and `/etc/group`.

use super::error::ShimError;

/// A resolved user.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) uid: u32,
    pub(super) gid: u32,
    /// Supplementary groups, in ascending order.
    pub(super) groups: Vec<u32>,
    /// The home directory, or `/` if the image specifies none.
    pub(super) home: String,
}

struct Account<'a> {
    name: &'a str,
    uid: u32,
    gid: u32,
    home: &'a str,
}

/// Resolves `user`, `uid`, `user:group` or `uid:gid`; empty means root.
///
/// # Errors
///
/// Returns an error if the image does not define the user or group name.
pub(super) fn resolve(user: &str, passwd: &str, group: &str) -> Result<Identity, ShimError> {
    let (user, requested_group) = match user.split_once(':') {
        Some((user, group)) => (user, Some(group).filter(|group| !group.is_empty())),
        None => (user, None),
    };
    let user = if user.is_empty() { "0" } else { user };
    let account = accounts(passwd).find(|account| account.name == user || id(user) == Some(account.uid));
    let uid = match (&account, id(user)) {
        (Some(account), _) => account.uid,
        (None, Some(uid)) => uid,
        (None, None) => {
            return Err(ShimError::UnknownUser(user.to_owned()));
        }
    };
    let home = account.as_ref().map_or("", |account| account.home);
    let mut identity = Identity {
        uid,
        gid: account.as_ref().map_or(0, |account| account.gid),
        groups: Vec::new(),
        home: if home.is_empty() { "/".to_owned() } else { home.to_owned() },
    };
    if let Some(requested) = requested_group {
        let found = groups(group).find(|(name, gid, _)| *name == requested || id(requested) == Some(*gid));
        identity.gid = found
            .map(|(_, gid, _)| gid)
            .or_else(|| id(requested))
            .ok_or_else(|| ShimError::UnknownGroup(requested.to_owned()))?;
    } else if let Some(account) = account {
        // Add supplementary groups as `login` does. An explicitly requested group gets none.
        let member =
            groups(group).filter(|(_, _, members)| members.split(',').any(|name| name == account.name));
        identity.groups = member.map(|(_, gid, _)| gid).filter(|gid| *gid != identity.gid).collect();
        identity.groups.sort_unstable();
        identity.groups.dedup();
    }
    Ok(identity)
}

/// Parses a numeric ID. `u32::MAX` is rejected because the kernel treats it as "unchanged".
fn id(text: &str) -> Option<u32> {
    text.parse().ok().filter(|id| *id != u32::MAX)
}

fn accounts(passwd: &str) -> impl Iterator<Item = Account<'_>> {
    passwd.lines().filter_map(|line| {
        let mut fields = line.trim().split(':');
        let name = fields.next().filter(|name| !name.is_empty() && !name.starts_with('#'))?;
        let uid = id(fields.nth(1)?)?;
        let gid = id(fields.next()?)?;
        Some(Account { name, uid, gid, home: fields.nth(1).unwrap_or("") })
    })
}

fn groups(group: &str) -> impl Iterator<Item = (&str, u32, &str)> {
    group.lines().filter_map(|line| {
        let mut fields = line.trim().split(':');
        let name = fields.next().filter(|name| !name.is_empty() && !name.starts_with('#'))?;
        let gid = id(fields.nth(1)?)?;
        Some((name, gid, fields.next().unwrap_or("")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    const PASSWD: &str = "root:x:0:0:root:/root:/bin/sh\n# comment\nbroken\nweb:x:1000:1001:Web:/srv/web:/bin/sh\n\
        7:x:70:70::/seven:\nnohome:x:5:5\n";
    const GROUP: &str = "root:x:0:\nweb:x:1001:\naudio:x:29:other,web\nvideo:x:44:web\nshort:x:9\n";

    fn check(users: &[&str], expect: Expect) {
        let lines: Vec<String> = users
            .iter()
            .map(|user| match resolve(user, PASSWD, GROUP) {
                Ok(identity) => format!(
                    "{user:?} -> {}:{} {:?} {}",
                    identity.uid, identity.gid, identity.groups, identity.home
                ),
                Err(err) => format!("{user:?} -> error: {err}"),
            })
            .collect();
        expect.assert_eq(&(lines.join("\n") + "\n"));
    }

    #[test]
    fn resolves_names_and_numeric_ids() {
        check(
            &["", "root", "web", "1000", "web:video", "web:0", "1234", "1234:5678", "web:", "7", "nohome"],
            expect![[r#"
                "" -> 0:0 [] /root
                "root" -> 0:0 [] /root
                "web" -> 1000:1001 [29, 44] /srv/web
                "1000" -> 1000:1001 [29, 44] /srv/web
                "web:video" -> 1000:44 [] /srv/web
                "web:0" -> 1000:0 [] /srv/web
                "1234" -> 1234:0 [] /
                "1234:5678" -> 1234:5678 [] /
                "web:" -> 1000:1001 [29, 44] /srv/web
                "7" -> 70:70 [] /seven
                "nohome" -> 5:5 [] /
            "#]],
        );
    }

    #[test]
    fn rejects_unknown_users_and_groups() {
        check(
            &["missing", "web:nogroup", "-1", "4294967295", "web:4294967296"],
            expect![[r#"
            "missing" -> error: unable to find user missing: no matching entries in the image's passwd file
            "web:nogroup" -> error: unable to find group nogroup: no matching entries in the image's group file
            "-1" -> error: unable to find user -1: no matching entries in the image's passwd file
            "4294967295" -> error: unable to find user 4294967295: no matching entries in the image's passwd file
            "web:4294967296" -> error: unable to find group 4294967296: no matching entries in the image's group file
        "#]],
        );
    }

    #[test]
    fn image_without_passwd_accepts_only_numeric_ids() {
        assert_eq!(resolve("", "", "").unwrap(), Identity { home: "/".into(), ..Identity::default() });
        assert_eq!(resolve("5:6", "", "").unwrap().gid, 6);
        resolve("web", "", "").unwrap_err();
    }
}
