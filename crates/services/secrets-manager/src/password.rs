//! Generates passwords.

use barque_service_kit::{Access, Error, Query, View};
use rand::seq::{IndexedRandom, SliceRandom};

use crate::shapes::{GetRandomPasswordRequest, GetRandomPasswordResponse, code, op};

const DEFAULT_LENGTH: i64 = 32;

impl Query for op::GetRandomPassword {
    const FIELDS: &'static [&'static str] = &[
        "PasswordLength",
        "ExcludeCharacters",
        "ExcludeLowercase",
        "ExcludeUppercase",
        "ExcludeNumbers",
        "ExcludePunctuation",
        "IncludeSpace",
        "RequireEachIncludedType",
    ];

    fn access(_: &View<'_>, _: &GetRandomPasswordRequest) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &GetRandomPasswordRequest) -> Result<GetRandomPasswordResponse, Error> {
        let excluded = input.exclude_characters.as_deref().unwrap_or_default();
        let class = |is_excluded: Option<bool>, is_member: fn(&char) -> bool| -> Vec<char> {
            let is_allowed = |character: &char| is_excluded != Some(true) && !excluded.contains(*character);
            (' '..='~').filter(is_member).filter(is_allowed).collect()
        };
        let classes = [
            class(input.exclude_lowercase, char::is_ascii_lowercase),
            class(input.exclude_uppercase, char::is_ascii_uppercase),
            class(input.exclude_numbers, char::is_ascii_digit),
            class(input.exclude_punctuation, char::is_ascii_punctuation),
        ];
        let mut alphabet = classes.concat();
        alphabet.extend(class(Some(input.include_space != Some(true)), char::is_ascii_whitespace));
        let mut rng = rand::rng();
        let mut password = Vec::<char>::new();
        if input.require_each_included_type != Some(false) {
            password.extend(classes.iter().filter_map(|class| class.choose(&mut rng)));
        }
        let length = usize::try_from(input.password_length.unwrap_or(DEFAULT_LENGTH)).unwrap_or_default();
        if alphabet.is_empty() || length < password.len() {
            let message =
                "All characters are excluded, or PasswordLength is less than the number of required types.";
            return Err(Error::new(code::INVALID_PARAMETER, message));
        }
        password.extend((password.len()..length).filter_map(|_| alphabet.choose(&mut rng)));
        password.shuffle(&mut rng);
        Ok(GetRandomPasswordResponse { random_password: Some(password.into_iter().collect()) })
    }
}
