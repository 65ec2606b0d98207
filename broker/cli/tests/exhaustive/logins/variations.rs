//! The slips that an operator can make in a file, one at a time.

pub(super) struct Variation {
    /// The name of the file, and then the slip.
    pub(super) name: String,
    pub(super) text: String,
}

/// Other values, for a later line with the same key.
const REPLACEMENTS: [(&str, &str); 15] = [
    ("auth=required", "auth=requested"),
    ("auth=required", "auth="),
    ("issuer=issuer", "issuer="),
    ("audience=kafka", "audience="),
    ("mechanisms=PLAIN", "mechanisms=OAUTHBEARER,PLAIN"),
    ("plain.PlainLogin", "scram.ScramLogin"),
    ("Validator", "Validater"),
    ("pattern=.*", "pattern=OTHER_.*"),
    ("paths=FILES", "paths=STORES"),
    ("\"admin-word\"", "\"${env:ADMIN_PASSWORD}\""),
    (":admin}", ":missing}"),
    ("=store-word", "=${STORE_PASSWORD}"),
    ("ca.", "other."),
    ("/ca.", "/node."),
    ("/node.jks", "/node.p12"),
];

/// The file itself comes first.
pub(super) fn of(file: &str, text: &str) -> Vec<Variation> {
    let mut all = vec![Variation { name: file.into(), text: text.into() }];
    let mut add = |slip: String, text| all.push(Variation { name: format!("{file}, {slip}"), text });
    if file == "unusual" {
        for cipher in ["SHA1-RC2-40", "SHA1-RC4-128", "MD5-DES"] {
            add(format!("key encrypted with {cipher}"), text.replace("SHA1-3DES", cipher));
        }
        return all;
    }
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (key, value) = line.split_once('=').unwrap();
        let with_line = |new: &str| text.replacen(&format!("\n{line}\n"), &format!("\n{new}\n"), 1);
        let with_key = |new: &str| with_line(&format!("{new}={value}"));
        // A node would fall back to Kafka's usual port, which the test does not own.
        if key == "listeners" {
            continue;
        }
        add(format!("{key} dropped"), with_line(""));
        add(format!("{key} misspelled"), with_key(misspelled(key)));
        if let Some((listener, rest)) = key.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.')) {
            let unprefixed = &rest[rest.find("sasl.").unwrap_or(0)..];
            add(format!("{key} unprefixed"), with_key(unprefixed));
            add(format!("{key} for a misspelled listener"), with_key(&key.replacen(listener, misspelled(listener), 1)));
        }
        for item in value.split(',').filter(|_| key == "listener.security.protocol.map") {
            let (listener, protocol) = item.split_once(':').unwrap();
            let others: Vec<_> = value.split(',').filter(|other| *other != item).collect();
            let without = format!("{key}={}", others.join(","));
            add(format!("{listener} not in the map"), with_line(&without));
            add(
                format!("{listener} misspelled in the map"),
                with_line(&format!("{without},{}:{protocol}", misspelled(listener))),
            );
        }
        for (old, new) in REPLACEMENTS.into_iter().filter(|(old, _)| line.contains(old)) {
            add(format!("{key} repeated with {new}"), format!("{text}{}\n", line.replace(old, new)));
        }
    }
    all
}

fn misspelled(name: &str) -> &str {
    &name[..name.len() - 1]
}
