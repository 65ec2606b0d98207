//! Numbers as people read them: three digits that count, and no more than that is known.

/// At least three digits, thousands apart: `0.0266`, `4.20`, `21.7`, `1,050`.
pub(crate) fn number(value: f64) -> String {
    if value == 0.0 {
        return "0".into();
    }
    // The rounding may make a digit more: 9.996 is 10.0.
    let digits = |value: f64| value.abs().log10().floor() as i32 + 1;
    let decimals = (3 - digits(value)).clamp(0, 12) as usize;
    let rounded = format!("{value:.decimals$}").parse().unwrap_or(value);
    let decimals = if rounded == 0.0 { decimals } else { (3 - digits(rounded)).clamp(0, 12) as usize };
    let text = format!("{value:.decimals$}");
    let (whole, rest) =
        text.split_once('.').map_or((text.as_str(), String::new()), |(whole, rest)| (whole, format!(".{rest}")));
    let (sign, whole) = whole.strip_prefix('-').map_or(("", whole), |whole| ("−", whole));
    let mut apart = String::new();
    for (place, digit) in whole.chars().enumerate() {
        if 0 < place && (whole.len() - place).is_multiple_of(3) {
            apart.push(',');
        }
        apart.push(digit);
    }
    format!("{sign}{apart}{rest}")
}

/// The first over the second in words; none where a ratio says nothing.
pub(crate) fn ratio(one: f64, other: f64) -> Option<String> {
    if one <= 0.0 || other <= 0.0 {
        return None;
    }
    let ratio = one / other;
    Some(match ratio {
        0.67..1.5 => {
            let percent = (ratio - 1.0) * 100.0;
            let size =
                if percent.abs() < 9.95 { format!("{:.1}", percent.abs()) } else { format!("{:.0}", percent.abs()) };
            match size.as_str() {
                "0.0" => "the same".into(),
                size if percent < 0.0 => format!("{size} % less"),
                size => format!("{size} % more"),
            }
        }
        0.095..0.67 => format!("{ratio:.2} times as much"),
        1.5..99.5 => format!("{ratio:.1} times as much"),
        ratio => format!("{} times as much", number(ratio)),
    })
}

/// An end of the interval of a ratio.
pub(crate) fn times(ratio: f64) -> String {
    if (0.1..10.0).contains(&ratio) { format!("{ratio:.2}") } else { number(ratio) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_three_significant_digits() {
        let cases = [
            (0.0, "0"),
            (0.02664, "0.0266"),
            (4.2, "4.20"),
            (9.996, "10.0"),
            (21.68, "21.7"),
            (999.7, "1,000"),
            (1_234_567.0, "1,234,567"),
            (-0.5, "−0.500"),
        ];
        for (value, text) in cases {
            assert_eq!(number(value), text);
        }
    }

    #[test]
    fn ratios_near_one_are_shown_in_percent() {
        let cases = [
            (5.2, "5.2 times as much"),
            (1.12, "12 % more"),
            (0.979, "2.1 % less"),
            (1.0, "the same"),
            (0.245, "0.24 times as much"),
            (0.031, "0.0310 times as much"),
        ];
        for (value, text) in cases {
            assert_eq!(ratio(value, 1.0).unwrap(), text);
        }
        assert_eq!(ratio(1.0, 0.0), None);
    }
}
