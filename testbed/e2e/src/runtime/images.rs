//! Builds OCI images with one static program each, so that no registry is needed.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use quorate_testbed::process::output_of;
use serde_json::{Value, json};

/// The image of sandboxes.
pub(crate) const PAUSE: &str = "localhost/pause:1";
/// The image of containers.
pub(crate) const BUSYBOX: &str = "localhost/busybox:1";

const PAUSE_SOURCE: &str = include_str!("pause.c");
/// The commands of busybox that containers use.
const APPLETS: [&str; 5] = ["sh", "sleep", "ip", "ping", "cat"];

/// The archives of both images.
#[derive(Clone, Debug)]
pub(crate) struct Images {
    pause: PathBuf,
    pub(super) busybox: PathBuf,
}

impl Images {
    /// Builds them in that folder.
    ///
    /// # Errors
    /// A C compiler with a static libc, `tar` or busybox-static is missing.
    pub(crate) fn make(folder: &Path) -> Result<Images> {
        std::fs::create_dir_all(folder)?;
        let source = folder.join("pause.c");
        std::fs::write(&source, PAUSE_SOURCE)?;
        let program = folder.join("pause");
        let compiler = ["-Os", "-static", "-o"];
        output_of(Command::new("gcc").args(compiler).arg(&program).arg(&source))?;
        let pause = archive(folder, PAUSE, &program, "pause", &[], &json!(["/bin/pause"]))?;
        let program = Path::new("/bin/busybox");
        let entry = json!(["/bin/busybox", "sleep", "1000000"]);
        let busybox = archive(folder, BUSYBOX, program, "busybox", &APPLETS, &entry)
            .context("busybox-static")?;
        Ok(Images { pause, busybox })
    }

    /// The names and archives of all images.
    pub(crate) fn all(&self) -> [(&'static str, &Path); 2] {
        [(PAUSE, &self.pause), (BUSYBOX, &self.busybox)]
    }
}

/// Builds an image with one program in `/bin`, and links to it.
fn archive(
    folder: &Path,
    image: &str,
    program: &Path,
    name: &str,
    links: &[&str],
    entry: &Value,
) -> Result<PathBuf> {
    let work = folder.join(format!("{name}.image"));
    let root = work.join("root");
    for mount_point in ["bin", "tmp", "etc", "proc", "sys", "dev", "run"] {
        std::fs::create_dir_all(root.join(mount_point))?;
    }
    // Links that Debian's images have too. Folders that are mounted into containers need them.
    std::fs::create_dir_all(root.join("var"))?;
    for (link, to) in [("var/run", "/run"), ("lib", "usr/lib"), ("lib64", "usr/lib64")] {
        symlink(to, root.join(link))?;
    }
    std::fs::copy(program, root.join("bin").join(name))
        .with_context(|| program.display().to_string())?;
    for link in links {
        symlink(format!("/bin/{name}"), root.join("bin").join(link))?;
    }
    let blobs = work.join("oci/blobs/sha256");
    std::fs::create_dir_all(&blobs)?;
    let layer = work.join("layer");
    output_of(Command::new("tar").arg("-cf").arg(&layer).arg("-C").arg(&root).arg("."))?;
    let layer = add(&blobs, &layer)?;

    let config = add_json(
        &work,
        &blobs,
        &json!({
            "architecture": architecture(), "os": "linux",
            "config": {"Entrypoint": entry, "Env": ["PATH=/bin"], "WorkingDir": "/"},
            "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]},
        }),
    )?;
    let media = |mut blob: Value, kind: &str| {
        blob["mediaType"] = json!(format!("application/vnd.oci.image.{kind}"));
        blob
    };
    let manifest = add_json(
        &work,
        &blobs,
        &json!({
            "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": media(config, "config.v1+json"),
            "layers": [media(layer, "layer.v1.tar")],
        }),
    )?;
    let mut manifest = media(manifest, "manifest.v1+json");
    manifest["annotations"] = json!({
        "io.containerd.image.name": image, "org.opencontainers.image.ref.name": image,
    });
    let index = json!({"schemaVersion": 2, "manifests": [manifest]});
    std::fs::write(work.join("oci/index.json"), index.to_string())?;
    std::fs::write(work.join("oci/oci-layout"), r#"{"imageLayoutVersion":"1.0.0"}"#)?;
    let archive = folder.join(format!("{name}.tar"));
    output_of(
        Command::new("tar").arg("-cf").arg(&archive).arg("-C").arg(work.join("oci")).arg("."),
    )?;
    Ok(archive)
}

fn add_json(work: &Path, blobs: &Path, value: &Value) -> Result<Value> {
    let file = work.join("json");
    std::fs::write(&file, value.to_string())?;
    add(blobs, &file)
}

/// Moves a file to the path that its digest determines, and returns its descriptor.
fn add(blobs: &Path, file: &Path) -> Result<Value> {
    let size = std::fs::metadata(file)?.len();
    let sum = output_of(Command::new("sha256sum").arg(file))?;
    let digest = sum.split_whitespace().next().context("sha256sum printed nothing")?;
    std::fs::rename(file, blobs.join(digest))?;
    Ok(json!({"digest": format!("sha256:{digest}"), "size": size}))
}

/// The architecture, as images name it.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}
