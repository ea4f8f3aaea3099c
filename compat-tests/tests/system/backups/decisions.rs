//! What was decided at a destination outlasts the streams that it receives.

use super::site::Site;

fn send(site: &Site, cont: &str, number: u32) {
    site.run(&format!("daos container create-snap dev {cont} --snap s{number}"));
    let base = if number == 0 { String::new() } else { format!("--from-snap s{}", number - 1) };
    site.run(&format!("daos container send dev {cont} --snap s{number} {base} --output s{number}"));
}

/// Aim: each property follows the streams until the destination changes it, and again when both sides agree. An original that gets
/// its data back keeps its ACL and its attributes.
#[test]
fn properties_are_merged() {
    let site = Site::start(1);
    site.run("daos container create dev live");
    let mut numbers = 0..;
    let mut transfer = |from: &str, to: &str| {
        let number = numbers.next().expect("numbers");
        send(&site, from, number);
        site.run(&format!("daos container receive dev {to} --input s{number}"));
    };
    transfer("live", "copy");
    for change in ["overwrite-acl dev CONT --acl-file NAME", "set-owner dev CONT --no-check --group NAME@"] {
        let set = |cont: &str, name: &str| {
            std::fs::write(site.path(name), format!("A::OWNER@:rwdtTaAo\nA::{name}@:r\n")).expect("written");
            site.run(&format!("daos container {}", change.replace("CONT", cont).replace("NAME", name)));
        };
        // What the source sets, what the copy sets, and what the copy has then.
        for (source, local, expected) in [(1, None, 1), (2, Some(3), 3), (4, None, 3), (5, Some(5), 5), (6, None, 6)] {
            let name = |number: u32| format!("{}{number}", &change[..3]);
            set("live", &name(source));
            local.inspect(|number| set("copy", &name(*number)));
            transfer("live", if source == 4 { "copy --rollback" } else { "copy" });
            let found = site.run("daos container get-acl dev copy");
            assert!(found.contains(&name(expected)), "{change}, step {source}: {found}");
        }
    }
    site.run("daos container update-acl dev live --entry A::later@:r");
    site.run("daos container set-attr dev live later:kept");
    (0..2).for_each(|_| transfer("copy", "live"));
    assert!(site.run("daos container get-acl dev live").contains("later@"));
    assert!(site.run("daos container get-attr dev live later").contains("kept"));
}

/// Aim: no stream undoes a key rotation, or brings a master key that the destination lacks while it has the present one.
#[test]
fn a_copy_stays_readable() {
    let site = Site::start(1);
    let set_keys = |numbers: &[u8]| {
        let lines: String = numbers.iter().map(|number| format!("key{number} {number:064x}\n")).collect();
        std::fs::write(site.path("master_keys"), lines).expect("written");
    };
    let receive = |stream: u32, keys: &[u8], expected: u8| {
        set_keys(keys);
        site.run(&format!("daos container receive dev copy --input s{stream}"));
        let found = site.run("daos container query dev copy");
        assert!(found.contains(&format!("master key key{expected}")), "stream {stream}: {found}");
        assert!(site.run("daos container get-attr dev copy word").contains("secret"));
    };
    set_keys(&[1]);
    site.run("daos container create dev live --properties encryption:aes-gcm256 --attrs word:secret");
    for (stream, key) in (0..).zip([1, 1, 1, 2, 3, 3]) {
        set_keys(&[1, 2, 3][..key]);
        site.run("daos container rekey dev live");
        send(&site, "live", stream);
    }
    receive(0, &[1, 2], 1);
    site.run("daos container rekey dev copy");
    receive(1, &[1, 2], 2);
    (2..=4).for_each(|stream| receive(stream, &[2], 2));
    receive(5, &[2, 3], 3);
}

/// Aim: a quota that came with `--properties` can be changed, and later streams leave it so.
#[test]
fn a_changed_quota_stays() {
    let site = Site::start(1);
    let quota = || site.run("daos container get-prop dev copy quota_objects");
    site.run("daos container create dev live");
    (0..3).for_each(|number| send(&site, "live", number));
    site.run("daos container receive dev copy --input s0 --properties quota_objects:111");
    assert!(quota().contains("111"));
    site.run("daos container set-prop dev copy quota_objects:222");
    site.run("daos container receive dev copy --input s1");
    assert!(quota().contains("222"));
    site.run("daos container receive dev copy --input s2 --properties quota_objects:333");
    assert!(quota().contains("333"));
}
