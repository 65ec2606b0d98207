//! The host of an ACL: `*`, an IP address, or a subnet such as `10.0.0.0/8`.

use std::net::IpAddr;

use model::{Acl, Permission};

/// True if `acl` applies to the client at `address`.
pub(super) fn matches(acl: &Acl, address: &str) -> bool {
    if acl.host == Acl::WILDCARD || acl.host == address {
        return true;
    }
    // Kafka compares single addresses as text. A denial of `::1` must not depend on its spelling.
    let denied = || Some((acl.host.parse().ok().filter(|_| acl.permission == Permission::Deny)?, u32::MAX));
    let Some(((network, length), Ok(address))) = subnet(&acl.host).or_else(denied).map(|one| (one, address.parse()))
    else {
        return false;
    };
    let network = if length == u32::MAX { IpAddr::to_canonical(&network) } else { network };
    let differing = match (network, address) {
        (IpAddr::V4(network), IpAddr::V4(address)) => u128::from(network.to_bits() ^ address.to_bits()) << 96,
        (IpAddr::V6(network), IpAddr::V6(address)) => network.to_bits() ^ address.to_bits(),
        (IpAddr::V4(_) | IpAddr::V6(_), _) => return false,
    };
    differing == 0 || length <= differing.leading_zeros()
}

/// The network address and the length of its prefix.
pub(super) fn subnet(host: &str) -> Option<(IpAddr, u32)> {
    let (network, length) = host.split_once('/').filter(|(_, length)| !length.starts_with('+'))?;
    let (network, length): (IpAddr, u32) = (network.parse().ok()?, length.parse().ok()?);
    // An IPv4 client never has an IPv6 address here.
    let is_valid = length <= if network.is_ipv4() { 32 } else { 128 } && network.to_canonical() == network;
    is_valid.then_some((network, length))
}

#[cfg(test)]
mod tests {
    use model::{AclOperation, PatternType, ResourceType};

    use super::*;

    #[test]
    fn a_subnet_has_its_first_and_last_address_and_none_of_the_other_family() {
        let applies = |host: &str, permission, address| {
            let (resource, pattern, operation) = (ResourceType::Topic, PatternType::Literal, AclOperation::Read);
            let (name, principal, host) = ("orders".into(), "User:a".into(), host.into());
            matches(&Acl { resource, pattern, name, principal, host, operation, permission }, address)
        };
        for (host, address, expected) in [
            ("10.1.0.0/16", "10.1.0.0", true),
            ("10.1.2.3/16", "10.1.255.255", true),
            ("10.1.0.0/16", "10.0.255.255", false),
            ("10.1.0.7/32", "10.1.0.7", true),
            ("10.1.0.7/32", "10.1.0.6", false),
            ("0.0.0.0/0", "255.1.2.3", true),
            ("0.0.0.0/0", "0:0:0:0:0:0:0:1", false),
            ("2001:db8::/32", "2001:db8:0:0:0:0:0:1", true),
            ("2001:db8::/33", "2001:db8:8000:0:0:0:0:1", false),
            ("10.1.0.0/33", "10.1.0.0", false),
        ] {
            assert_eq!(applies(host, Permission::Allow, address), expected, "{host} {address}");
        }
        assert!(applies("::1", Permission::Deny, "0:0:0:0:0:0:0:1") && !applies("::1", Permission::Deny, "127.0.0.1"));
        assert!(!applies("::1", Permission::Allow, "0:0:0:0:0:0:0:1"));
    }
}
