//! Fixed-point percentages.

use crate::error::Invalid;

/// A share from 0 to 100 %, in thousandths of a percent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Share(u32);

impl Share {
    /// 0 %.
    pub const ZERO: Self = Self(0);
    /// 100 %.
    pub const WHOLE: Self = Self(100_000);
    /// 0.1 %, the granularity of traffic shares.
    pub const TENTH_OF_PERCENT: Self = Self(100);

    /// Creates a share from thousandths of a percent.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` above 100 %.
    pub fn from_thousandths(thousandths: u32) -> Result<Self, Invalid> {
        if thousandths > Self::WHOLE.0 {
            return Err(Invalid::parameter("A percentage must be between 0 and 100."));
        }
        Ok(Self(thousandths))
    }

    /// Creates a share from a percentage, capped at 100.
    #[must_use]
    pub const fn percent(percent: u32) -> Self {
        if percent >= 100 { Self::WHOLE } else { Self(percent * 1000) }
    }

    /// Adds `other`, saturating at 100 %.
    #[must_use]
    pub const fn saturating_add(self, other: Self) -> Self {
        let sum = self.0.saturating_add(other.0);
        if sum > Self::WHOLE.0 { Self::WHOLE } else { Self(sum) }
    }

    /// Returns 100 % minus this share.
    #[must_use]
    pub const fn complement(self) -> Self {
        Self(Self::WHOLE.0.saturating_sub(self.0))
    }

    /// Returns the share in thousandths of a percent.
    #[must_use]
    pub const fn thousandths(self) -> u32 {
        self.0
    }

    /// Returns this share of `count`, rounded up: 30 % of 4 tasks is 2.
    #[must_use]
    pub fn of(self, count: u32) -> u32 {
        let part = (u64::from(count) * u64::from(self.0)).div_ceil(u64::from(Self::WHOLE.0));
        u32::try_from(part).unwrap_or(u32::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::Share;

    /// ECS's documented example: 1.2 tasks round up to 2.
    #[test]
    fn share_of_count_rounds_up() {
        let share = |thousandths| Share::from_thousandths(thousandths).unwrap();
        assert_eq!(share(30_000).of(4), 2);
        assert_eq!(
            [Share::ZERO.of(7), Share::WHOLE.of(7), share(1).of(7), share(50_000).of(0)],
            [0, 7, 1, 0]
        );
        assert!(Share::from_thousandths(100_001).is_err());
    }
}
