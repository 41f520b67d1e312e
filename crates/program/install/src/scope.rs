//! The region and the account of a new installation.

use crate::Error;
use clap::Args;
use toml::Table;

/// Options that become part of every ARN, and therefore cannot be changed later.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ScopeOptions {
    /// Region in ARNs, for which AWS clients must be configured [default: that of --zone, or us-east-1]
    #[arg(long, value_parser = parse_region)]
    region: Option<String>,
    /// Account ID in ARNs [default: 000000000000]
    #[arg(long, value_name = "ID", value_parser = parse_account)]
    account: Option<String>,
}

impl ScopeOptions {
    /// Sets `region` and `account` in the configuration of a master that has no data yet. `zone` is the zone that was
    /// given, if any.
    pub(super) fn apply(&self, table: &mut Table, zone: Option<&str>) {
        let of_zone = zone
            .and_then(|zone| parse_region(zone.strip_suffix(|last: char| last.is_ascii_lowercase())?).ok());
        table.extend(self.account.clone().map(|account| ("account".to_owned(), account.into())));

        let Some(region) = self.region.clone().or(of_zone) else { return };
        if zone.is_none() {
            set_default_zone(table, &region);
        }
        table.insert("region".into(), region.into());
    }

    /// Rejects options that differ from those of an installation.
    pub(super) fn check_unchanged(&self, region: &str, account: &str) -> Result<(), Error> {
        for (option, given, current) in
            [("--region", &self.region, region), ("--account", &self.account, account)]
        {
            if given.as_ref().is_some_and(|given| given != current) {
                return Err(format!(
                    "this installation was set up with {option} {current}, which is part of every ARN: omit the option, \
                     or run `barque uninstall --purge` first"
                )
                .into());
            }
        }
        Ok(())
    }
}

/// Moves a host for which no zone was given to the first zone of the installation's region.
pub(super) fn set_default_zone(table: &mut Table, region: &str) {
    if !region.is_empty()
        && table.get("zone").and_then(|zone| zone.as_str()) == Some(crate::host::DEFAULT_ZONE)
    {
        table.insert("zone".into(), format!("{region}a").into());
    }
}

#[derive(Debug, thiserror::Error)]
enum Malformed {
    #[error("a region must have the form of one of AWS's, such as eu-west-1")]
    Region,
    #[error("an account ID must have 12 digits")]
    Account,
}

/// Accepts the form that AWS's clients require, such as `eu-west-1` or `us-gov-west-1`.
fn parse_region(text: &str) -> Result<String, Malformed> {
    let is_word =
        |word: &&str| (1..=16).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_lowercase());
    match text.split('-').collect::<Vec<_>>().split_last() {
        Some((number, words @ ([_, _] | [_, _, _])))
            if words.iter().all(is_word) && matches!(number.as_bytes(), [b'1'..=b'9']) =>
        {
            Ok(text.to_owned())
        }
        _ => Err(Malformed::Region),
    }
}

fn parse_account(text: &str) -> Result<String, Malformed> {
    let is_valid = text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_digit());
    is_valid.then(|| text.to_owned()).ok_or(Malformed::Account)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(region: Option<&str>, zone: Option<&str>) -> String {
        let mut table = Table::from_iter([("zone".to_owned(), zone.unwrap_or("us-east-1a").into())]);
        ScopeOptions { region: region.map(str::to_owned), account: None }.apply(&mut table, zone);
        table.to_string().replace('\n', " ").replace('"', "")
    }

    #[test]
    fn region_and_zone_default_to_each_other() {
        assert_eq!(applied(None, Some("eu-west-1b")), "region = eu-west-1 zone = eu-west-1b ");
        assert_eq!(applied(Some("ap-south-1"), None), "region = ap-south-1 zone = ap-south-1a ");
        assert_eq!(applied(Some("ap-south-1"), Some("rack-a")), "region = ap-south-1 zone = rack-a ");
        assert_eq!(applied(None, Some("rack-1a")), "zone = rack-1a ");
    }

    #[test]
    fn rejects_malformed_and_changed_values() {
        assert!(
            ["", "eu", "eu-west", "EU-west-1", "eu-west-1a", "eu:x-west-1"]
                .iter()
                .all(|text| parse_region(text).is_err())
        );
        assert!(["", "123", "12345678901x"].iter().all(|text| parse_account(text).is_err()));

        let options = ScopeOptions { region: Some("eu-west-1".into()), account: None };
        options.check_unchanged("eu-west-1", "111122223333").unwrap();
        options.check_unchanged("us-east-1", "111122223333").unwrap_err();
    }
}
