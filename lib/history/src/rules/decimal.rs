//! The sum of `INCRBYFLOAT`, computed as on paper: with a sign and a magnitude.

use kvapi::OpStatus;

/// The digits of a number of units of 1e-17, the highest first, without leading zeros.
type Magnitude = Vec<u8>;

/// Adds two numbers in text, each rounded to 17 places.
///
/// # Errors
/// `NotANumber` if a text is no number, or lies outside the range of a `long double`. Otherwise
/// `Overflow` for an infinite term, and for a sum of 1e4932 or more.
pub fn add_decimals(one: &[u8], other: &[u8]) -> Result<String, OpStatus> {
    let is_infinite = |text: &[u8]| {
        matches!(&without_sign(text).1.to_ascii_lowercase()[..], b"inf" | b"infinity")
    };
    let mut terms = Vec::new();
    for text in [one, other].into_iter().filter(|text| !is_infinite(text)) {
        let (is_negative, text_of_size) = without_sign(text);
        let size = magnitude(text_of_size).filter(|_| text.len() < 5 * 1_024);
        terms.push((size.ok_or(OpStatus::NotANumber)?, is_negative));
    }
    terms.sort_by_key(|(size, _)| (size.len(), size.clone()));
    let [(small, small_is_negative), (large, is_negative)] = &terms[..] else {
        return Err(OpStatus::Overflow);
    };
    let sum = combine(large, small, small_is_negative != is_negative);
    if sum.len() > 4_932 + 17 {
        return Err(OpStatus::Overflow);
    }
    let digits: String = sum.iter().map(u8::to_string).collect();
    let mut text = format!("{digits:0>18}");
    text.insert(text.len() - 17, '.');
    let sign = if *is_negative && !sum.is_empty() { "-" } else { "" };
    Ok(sign.to_owned() + text.trim_end_matches('0').trim_end_matches('.'))
}

/// Whether the text is negative, and the rest of it.
fn without_sign(text: &[u8]) -> (bool, &[u8]) {
    match text {
        [sign @ (b'+' | b'-'), rest @ ..] => (*sign == b'-', rest),
        _ => (false, text),
    }
}

fn magnitude(text: &[u8]) -> Option<Magnitude> {
    // The number is `digits` times 10 to the `power`.
    let (mut digits, mut power, mut has_point) = (Vec::new(), 0_i64, false);
    for (at, byte) in text.iter().enumerate() {
        match byte {
            b'0'..=b'9' => {
                digits.push(byte - b'0');
                power -= i64::from(has_point);
            }
            b'.' if !has_point => has_point = true,
            b'e' | b'E' => {
                power += i64::from(str::from_utf8(&text[at + 1..]).ok()?.parse::<i32>().ok()?);
                break;
            }
            _ => return None,
        }
    }
    digits.first()?;
    let mut digits = without_zeros(digits);
    if digits.is_empty() {
        return Some(digits);
    }
    let highest_power = power + digits.len() as i64 - 1;
    if !(-4_951..4_932).contains(&highest_power) {
        return None;
    }
    // Half a unit is 5 in the 18th place.
    digits.resize(usize::try_from(highest_power + 19).unwrap_or(0), 0);
    let mut rounded = combine(&digits, &[5], false);
    rounded.pop();
    Some(rounded)
}

/// The sum, or the difference if `subtracts`. Then `small` must not be the greater number.
fn combine(large: &[u8], small: &[u8], subtracts: bool) -> Magnitude {
    let (mut result, mut small) = ([&[0, 0], large].concat(), small.iter().rev());
    let mut carries = false;
    for digit in result.iter_mut().rev() {
        let change = small.next().copied().unwrap_or(0) + u8::from(carries);
        (*digit, carries) = match subtracts {
            true => ((*digit + 10 - change) % 10, *digit < change),
            false => ((*digit + change) % 10, *digit + change > 9),
        };
    }
    without_zeros(result)
}

fn without_zeros(digits: Vec<u8>) -> Magnitude {
    digits.into_iter().skip_while(|digit| *digit == 0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_equal_the_examples_in_the_manual_of_redis() {
        for [one, other, sum] in
            [["10.50", "0.1", "10.6"], ["10.6", "-5", "5.6"], ["5.0e3", "2.0e2", "5200"]]
        {
            assert_eq!(add_decimals(one.as_bytes(), other.as_bytes()).as_deref(), Ok(sum));
        }
    }

    #[test]
    fn the_stores_compute_the_same_sums_at_the_edges() {
        let texts = "0 -0 1 -1 +.5 5. -1.25 100 007 99.99 5e-18 4.9e-18 -5e-18 5e-19 1E+3 0e9999 \
                     9.999999999999999999 9e4931 -9e4931 1e4931 1e4932 1e-4951 1e-4952 inf -INF \
                     Infinity nan . - 1e e1 1.2.3 +-1 1e1.5 1e99999999999 x";
        let long = ["0".repeat(5_119), "0".repeat(5_120)];
        let texts = Vec::from_iter(texts.split(' ').chain(["", " 1", &long[0], &long[1]]));
        for (one, other) in texts.iter().flat_map(|one| texts.iter().map(move |it| (one, it))) {
            let [own, of_stores] =
                [add_decimals, kvapi::decimal_sum].map(|add| add(one.as_bytes(), other.as_bytes()));
            assert_eq!(own, of_stores, "{one} + {other}");
        }
    }
}
