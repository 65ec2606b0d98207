//! The syntax and the encodings of `server.properties`.

use config::{Config, FILE_BYTES_MAX};

use crate::support::{file, properties, refused, warned};

const PLAIN: &str = "node.id=7\nlog.dirs=/a,/b\nbroker.rack=Zürich\nauto.create.topics.enable=false\n\
                     compression.type=lz4\nlog.message.timestamp.type=LogAppendTime\nlog.retention.hours=2\n";

#[track_caller]
fn read(content: impl AsRef<[u8]>) -> Config {
    properties(content).read().unwrap().config
}

#[test]
fn a_properties_file_gives_the_same_node_as_toml() {
    let toml = "node.id = 7\nlog.dirs = [\"/a\", \"/b\"]\nbroker.rack = \"Zürich\"\nauto.create.topics.enable = false\n\
                compression.type = \"lz4\"\nlog.message.timestamp.type = \"LogAppendTime\"\n\
                log.retention.ms = 7200000\n";
    assert_eq!(read(PLAIN), file("broker.toml", toml).read().unwrap().config);
    for name in ["kafka.conf", "server.properties.bak"] {
        for content in [PLAIN, toml] {
            assert_eq!(file(name, content).read().unwrap().config, read(PLAIN), "{name}");
        }
    }
    refused(file("broker.toml", PLAIN), &["not TOML", "*.properties"]);
    refused(file("broker.conf", "log.dirs = \"a\"\nnode.id = one\n"), &["broker.conf:2:", "not TOML"]);
}

#[test]
fn every_encoding_and_line_end_gives_the_same_node() {
    for end in ["\n", "\r\n", "\r"] {
        let text = format!("# Köln\n{}", PLAIN.replace(',', ",\\\n  ")).replace('\n', end);
        let marked = format!("\u{feff}{text}");
        for text in [&text, &marked] {
            assert_eq!(read(text), read(PLAIN));
            for bytes in [u16::to_le_bytes, u16::to_be_bytes] {
                assert_eq!(read(text.encode_utf16().flat_map(bytes).collect::<Vec<_>>()), read(PLAIN));
            }
        }
        assert_eq!(read(text.chars().map(|letter| letter as u8).collect::<Vec<_>>()), read(PLAIN));
    }
    refused(properties("node.id=1\rnum.partitions=x\r"), &["server.properties:2:16"]);
}

#[test]
fn every_way_to_write_a_line_gives_the_same_node() {
    let text = "! a comment\n  # another, which a backslash does not continue \\\n\tnode.id : +07  \n\n\
                log.dirs /a, \\\n    /b/,\nbroker\\.rack\u{a0}=\u{a0}Z\\u00FCrich\n\
                auto.create.topics.\\\n enable:FALSE\t\n\
                compression.type = LZ4\nlog.message.timestamp.type\tlogappendtime\nmetadata.log.dir=\n\
                log.retention.hours=2\\";
    assert_eq!(read(text), read(PLAIN));
    assert_eq!(read("broker.rack=a\\\\\nnode.id=7").rack.unwrap(), "a\\");
    assert_eq!(read("broker.rack==\\uD83D\\uDE00\\:#").rack.unwrap(), "=😀:#");
}

#[test]
fn the_last_of_two_values_is_used_with_a_warning() {
    let config = warned(properties("node.id=1\nnode.id=2\n"), &["server.properties:1: node.id is set again"]);
    assert_eq!(config.node_id.0, 2);
    assert!(properties("node.id=2\nnode.id=2\n").read().unwrap().warnings.is_empty());
}

#[test]
fn an_unknown_key_is_a_warning_with_the_nearest_key() {
    let words = ["server.properties:2: unknown key \"log.segment.byte\" is ignored", "\"log.segment.bytes\"?"];
    assert_eq!(warned(properties("\nlog.segment.byte=5000"), &words), Config::default());
}

#[test]
fn a_file_without_keys_is_a_warning() {
    warned(properties("# nothing\n"), &["server.properties sets no keys"]);
}

#[test]
fn a_line_that_would_be_misread_is_refused_with_its_cause() {
    for (text, cause) in [
        ("log.dirs=\"/data\"\nbroker.rack=a", "log.dirs has quotes around its value"),
        ("log.dirs=/data # the fast disk", "log.dirs has a comment after its value"),
        ("log.dirs=${DATA}", "placeholder"),
        ("log.dirs=", "log.dirs is empty"),
        ("log.dirs=C:\\temp", "a backslash starts an escape"),
        ("log.dirs=C:\\users", "malformed \\u escape"),
        ("Log.Dirs=/data", "keys are case-sensitive: write log.dirs"),
        ("num.partitions=1,000", "num.partitions takes a whole number, not \"1,000\""),
        ("request.timeout.ms=2s", "write 2000"),
        ("auto.create.topics.enable=yes", "write true or false"),
        ("listeners=A://a:1,\nB://b:2", "\"B\" is not a configuration key"),
        ("controller.quorum.bootstrap.servers=a.example:1,\n  b.example:1", "\"b.example\" is not a configuration key"),
        ("; a comment\nnode.id=1", "Start a comment with #"),
    ] {
        refused(properties(text), &["server.properties:", cause]);
    }
}

#[test]
fn a_file_that_is_not_text_is_refused() {
    refused(properties(b"\x7fELF\x02\x00\x00"), &["cannot read the configuration server.properties", "NUL"]);
    refused(properties(b"\xff\xfea"), &["UTF-16"]);
    refused(properties(vec![b'\n'; FILE_BYTES_MAX + 1]), &["larger than"]);
    refused(properties(format!("#{}\nnode.id=x", "-".repeat(100_000))), &["server.properties:2: node.id takes"]);
}

#[test]
fn an_error_shows_no_secret() {
    let toml = file("broker.toml", "ssl.key.password = \"hunter2\"\nnode.id = x\n");
    for sources in [properties("sasl.jaas.config=a \\\n password=hunter2;\nnode.id=x\nssl.key.password=hunter2"), toml]
    {
        let report = sources.read().unwrap_err().report(false);
        assert!(report.contains("help:") && !report.contains("hunter2"), "{report}");
    }
}
