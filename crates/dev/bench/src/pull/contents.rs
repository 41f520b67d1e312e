//! Generates file contents that compress like those of real images.

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

/// Size of each corpus. It is far larger than gzip's window, so files that overlap do not compress better.
const CORPUS_BYTES: usize = 4 << 20;
/// Number of distinct tokens in a corpus.
const TOKENS: usize = 20_000;

/// A deterministic source of file sizes and contents.
pub(super) struct Contents {
    rng: StdRng,
    text: Vec<u8>,
    program: Vec<u8>,
    compressed: Vec<u8>,
}

impl Contents {
    pub(super) fn new() -> Self {
        let mut rng = StdRng::seed_from_u64(0);
        let text = corpus(&mut rng, 26, |rng| rng.random_range(b'a'..=b'z'));
        let program = corpus(&mut rng, 17, |rng| if rng.random_ratio(1, 3) { 0 } else { rng.random() });
        let mut compressed = vec![0; CORPUS_BYTES];
        rng.fill(compressed.as_mut_slice());
        Self { rng, text, program, compressed }
    }

    /// Returns a file of at most `bytes_max` bytes. Most files are small text files, and most bytes are in a few
    /// large programs. One file in twenty is already compressed.
    pub(super) fn file(&mut self, bytes_max: usize) -> Vec<u8> {
        let (exponents, corpus) = match self.rng.random_range(0..1000) {
            0..900 => (7.0..15.0, &self.text),
            900..990 => (15.0..18.0, &self.program),
            990..999 => (18.0..22.0, &self.program),
            _ => (22.0..26.0, &self.program),
        };
        let corpus = if self.rng.random_ratio(1, 20) { &self.compressed } else { corpus };
        let size = (f64::exp2(self.rng.random_range(exponents)) as usize).min(bytes_max);
        let mut file = Vec::with_capacity(size);
        while file.len() < size {
            let rest = &corpus[self.rng.random_range(0..CORPUS_BYTES)..];
            file.extend_from_slice(&rest[..rest.len().min(size - file.len())]);
        }
        file
    }
}

/// Concatenates random tokens, whose frequencies follow Zipf's law.
fn corpus(rng: &mut StdRng, token_bytes_max: usize, byte: fn(&mut StdRng) -> u8) -> Vec<u8> {
    let token = |_| (0..rng.random_range(2..=token_bytes_max)).map(|_| byte(rng)).collect();
    let tokens: Vec<Vec<u8>> = (0..TOKENS).map(token).collect();
    let mut corpus = Vec::new();
    while corpus.len() < CORPUS_BYTES {
        let rank = (TOKENS as f64).powf(rng.random::<f64>().powf(1.5)) as usize;
        corpus.extend_from_slice(&tokens[rank - 1]);
    }
    corpus
}
