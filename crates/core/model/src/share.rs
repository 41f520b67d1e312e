//! Parts of a whole.

use crate::error::Invalid;

/// A part of a whole, in thousandths of a percent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Share(u32);

impl Share {
    /// 0 %.
    pub const NOTHING: Self = Self(0);
    /// 100 %.
    pub const WHOLE: Self = Self(100_000);
    /// 0.1 %: what shares of traffic are multiples of.
    pub const TENTH_OF_PERCENT: Self = Self(100);

    /// So many thousandths of a percent.
    ///
    /// # Errors
    /// `InvalidParameterException` above 100 %.
    pub fn from_thousandths(thousandths: u32) -> Result<Self, Invalid> {
        if thousandths > Self::WHOLE.0 {
            return Err(Invalid::parameter("A percentage must be between 0 and 100."));
        }
        Ok(Self(thousandths))
    }

    /// So many percent, at most 100.
    #[must_use]
    pub const fn percent(percent: u32) -> Self {
        if percent >= 100 { Self::WHOLE } else { Self(percent * 1000) }
    }

    /// Both parts together, at most the whole.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        let sum = self.0.saturating_add(other.0);
        if sum > Self::WHOLE.0 { Self::WHOLE } else { Self(sum) }
    }

    /// What is left of the whole.
    #[must_use]
    pub const fn rest(self) -> Self {
        Self(Self::WHOLE.0.saturating_sub(self.0))
    }

    /// In thousandths of a percent.
    #[must_use]
    pub const fn thousandths(self) -> u32 {
        self.0
    }

    /// This part of a count, rounded up: of 4 tasks, 30 % are 2.
    #[must_use]
    pub fn of(self, count: u32) -> u32 {
        let part = (u64::from(count) * u64::from(self.0)).div_ceil(u64::from(Self::WHOLE.0));
        u32::try_from(part).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::Share;

    /// ECS's own example: 1.2 tasks are 2.
    #[test]
    fn a_part_of_a_count_is_rounded_up() {
        let share = |thousandths| Share::from_thousandths(thousandths).unwrap();
        assert_eq!(share(30_000).of(4), 2);
        assert_eq!(
            [Share::NOTHING.of(7), Share::WHOLE.of(7), share(1).of(7), share(50_000).of(0)],
            [0, 7, 1, 0]
        );
        assert!(Share::from_thousandths(100_001).is_err());
    }
}
