//! Who a container runs as: names are looked up in the image's own `/etc/passwd` and `/etc/group`.

use super::error::ShimError;

/// A user as the kernel knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) uid: u32,
    pub(super) gid: u32,
    /// Further groups, ascending.
    pub(super) groups: Vec<u32>,
    /// Home directory, `/` if the image does not say.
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
/// In words: which name the image does not know.
pub(super) fn resolve(user: &str, passwd: &str, group: &str) -> Result<Identity, ShimError> {
    let (user, wanted_group) = match user.split_once(':') {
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
    if let Some(wanted) = wanted_group {
        let found = groups(group).find(|(name, gid, _)| *name == wanted || id(wanted) == Some(*gid));
        identity.gid = found
            .map(|(_, gid, _)| gid)
            .or_else(|| id(wanted))
            .ok_or_else(|| ShimError::UnknownGroup(wanted.to_owned()))?;
    } else if let Some(account) = account {
        // As `login` does; a group that was asked for stands alone.
        let member =
            groups(group).filter(|(_, _, members)| members.split(',').any(|name| name == account.name));
        identity.groups = member.map(|(_, gid, _)| gid).filter(|gid| *gid != identity.gid).collect();
        identity.groups.sort_unstable();
        identity.groups.dedup();
    }
    Ok(identity)
}

/// A number that the kernel takes for an id; the highest means "none" to it.
fn id(text: &str) -> Option<u32> {
    text.parse().ok().filter(|id| *id != u32::MAX)
}

fn accounts(passwd: &str) -> impl Iterator<Item = Account<'_>> {
    passwd.lines().filter_map(|line| {
        let mut fields = line.trim().split(':');
        let name = fields.next().filter(|name| !name.is_empty() && !name.starts_with('#'))?;
        let (uid, gid) = (id(fields.nth(1)?)?, id(fields.next()?)?);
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
                Ok(is) => format!("{user:?} -> {}:{} {:?} {}", is.uid, is.gid, is.groups, is.home),
                Err(err) => format!("{user:?} -> error: {err}"),
            })
            .collect();
        expect.assert_eq(&(lines.join("\n") + "\n"));
    }

    #[test]
    fn names_and_numbers() {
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
    fn what_the_image_does_not_know() {
        check(
            &["nobody", "web:nogroup", "-1", "4294967295", "web:4294967296"],
            expect![[r#"
            "nobody" -> error: unable to find user nobody: no matching entries in the image's passwd file
            "web:nogroup" -> error: unable to find group nogroup: no matching entries in the image's group file
            "-1" -> error: unable to find user -1: no matching entries in the image's passwd file
            "4294967295" -> error: unable to find user 4294967295: no matching entries in the image's passwd file
            "web:4294967296" -> error: unable to find group 4294967296: no matching entries in the image's group file
        "#]],
        );
    }

    #[test]
    fn an_image_without_files_takes_numbers_only() {
        assert_eq!(resolve("", "", "").unwrap(), Identity { home: "/".into(), ..Identity::default() });
        assert_eq!(resolve("5:6", "", "").unwrap().gid, 6);
        resolve("web", "", "").unwrap_err();
    }
}
